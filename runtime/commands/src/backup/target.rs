//! The file a backup becomes: written beside its name, given the name when it is whole and durable.

use std::fs::{self, File};
use std::io::{self, Seek};
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;
use tempfile::NamedTempFile;

use crate::failure::Failure;

/// A file that is not there yet. Dropped before it is kept, it leaves nothing.
#[derive(Debug)]
pub(crate) struct Target {
    file: PathBuf,
    /// Nobody else's, whoever writes a backup to the same name, and readable by nobody but its owner: it holds everything.
    part: NamedTempFile,
}

impl Target {
    /// A file to be written.
    ///
    /// # Errors
    /// When there is one of that name, or none can be made beside it.
    pub(crate) fn new(file: &Path) -> Result<Self, Failure> {
        if fs::symlink_metadata(file).is_ok() {
            return Err(Failure::new(format!(
                "{}: it is there already, and this command replaces nothing",
                file.display()
            )));
        }
        let Some(name) = file.file_name() else {
            return Err(Failure::new(format!("{}: this is no name of a file", file.display())));
        };
        let mut prefix = name.to_owned();
        prefix.push(".");
        let part = tempfile::Builder::new().prefix(&prefix).suffix(".part").tempfile_in(parent(file));
        let part = part.map_err(|error| Failure::at(file, "write it", error))?;
        Ok(Self { file: file.to_owned(), part })
    }

    /// Where it is until it is kept.
    pub(crate) fn part(&self) -> &Path {
        self.part.path()
    }

    pub(super) fn as_file(&self) -> &File {
        self.part.as_file()
    }

    /// The file, empty again.
    ///
    /// # Errors
    /// As the operating system says.
    pub(crate) fn begin(&self) -> Result<&File, Failure> {
        let mut part = self.part.as_file();
        let emptied = part.set_len(0).and_then(|()| part.rewind());
        emptied.map_err(|error| Failure::at(self.part(), "write it", error))?;
        Ok(part)
    }

    /// Makes what was written durable, under its name.
    ///
    /// # Errors
    /// As the operating system says. What is durable stays where it is then, and the sentence says where.
    pub(crate) fn keep(self) -> Result<(), Failure> {
        let Self { file, part } = self;
        let unkept = |error: io::Error| Failure::at(&file, "keep it", error);
        part.as_file().sync_all().map_err(unkept)?;
        let (_, part) = part.keep().map_err(|refused| unkept(refused.error))?;
        put(&part, &file).map_err(|error| {
            let (part, file) = (part.display(), file.display());
            Failure::new(format!("{part}: the backup is whole, and cannot be named {file}: {error}"))
        })?;
        let named = File::open(parent(&file)).and_then(|parent| parent.sync_all());
        named.map_err(|error| Failure::at(&file, "make the name of the whole backup durable", error))
    }
}

/// Gives a file its name, unless there is one of that name.
fn put(part: &Path, file: &Path) -> io::Result<()> {
    match renameat_with(CWD, part, CWD, file, RenameFlags::NOREPLACE) {
        Err(Errno::INVAL | Errno::NOSYS | Errno::OPNOTSUPP) => put_by_reserving(part, file),
        renamed => Ok(renamed?),
    }
}

/// The same where the file system only knows a rename that replaces: what it replaces is an empty file that was made for it.
fn put_by_reserving(part: &Path, file: &Path) -> io::Result<()> {
    File::create_new(file)?;
    fs::rename(part, file).inspect_err(|_| {
        // The empty file is no backup; the error says what became of that.
        let _ = fs::remove_file(file);
    })
}

fn parent(file: &Path) -> &Path {
    file.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn a_file_has_its_name_when_it_is_kept_and_leaves_nothing_otherwise() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("a.backup");
        let names = || fs::read_dir(directory.path()).unwrap().count();
        let target = Target::new(&file).unwrap();
        target.begin().unwrap().write_all(b"half").unwrap();
        assert!(!file.exists());
        drop(target);
        assert_eq!(names(), 0);

        let target = Target::new(&file).unwrap();
        target.begin().unwrap().write_all(b"a longer first attempt").unwrap();
        target.begin().unwrap().write_all(b"whole").unwrap();
        target.keep().unwrap();
        assert_eq!((fs::read(&file).unwrap(), names()), (b"whole".to_vec(), 1));
        let refused = Target::new(&file).unwrap_err().to_string();
        assert!(refused.contains("a.backup: it is there already"), "{refused}");
    }

    #[test]
    fn a_file_that_has_come_meanwhile_is_not_replaced_and_what_is_whole_stays() {
        for put in [put, put_by_reserving] {
            let directory = tempfile::tempdir().unwrap();
            let [file, part] = ["a.backup", "a.part"].map(|name| directory.path().join(name));
            fs::write(&part, b"whole").unwrap();
            fs::write(&file, b"somebody else's").unwrap();
            assert_eq!(put(&part, &file).unwrap_err().kind(), io::ErrorKind::AlreadyExists);
            assert_eq!(fs::read(&file).unwrap(), b"somebody else's");
            fs::remove_file(&file).unwrap();
            put(&part, &file).unwrap();
            assert_eq!((fs::read(&file).unwrap(), part.exists()), (b"whole".to_vec(), false));
        }
    }

    #[test]
    fn of_two_backups_to_one_name_each_is_whole() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("a.backup");
        let [first, second] = [(); 2].map(|()| Target::new(&file).unwrap());
        first.begin().unwrap().write_all(b"the first").unwrap();
        second.begin().unwrap().write_all(b"another").unwrap();
        first.keep().unwrap();
        let left = second.part().to_owned();
        let refusal = second.keep().unwrap_err().to_string();
        assert_eq!(
            (fs::read(&file).unwrap(), fs::read(&left).unwrap()),
            (b"the first".into(), b"another".into())
        );
        assert!(refusal.starts_with(&format!("{}: the backup is whole", left.display())), "{refusal}");
    }
}
