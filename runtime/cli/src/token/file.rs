//! Changes one client in the file of `http.tokens`. The other lines stay as they are, comments included.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use synod_http::internal::Clients;

use crate::failure::Failure;

/// A token file that no other `synod token` changes meanwhile.
pub(super) struct TokenFile {
    /// Without symbolic links, so that a link stays one.
    path: PathBuf,
    text: String,
    /// The directory, which holds the lock.
    _directory: File,
}

impl TokenFile {
    /// Locks and reads a file.
    pub(super) fn open(path: &Path) -> Result<Self, Failure> {
        let open = || {
            let path = fs::canonicalize(path)?;
            let directory = File::open(directory_of(&path))?;
            directory.lock()?;
            io::Result::Ok(Self { text: fs::read_to_string(&path)?, path, _directory: directory })
        };
        open().map_err(|error| Failure::at(path, "read it", error))
    }

    /// The same for a file that may not exist yet.
    pub(super) fn open_or_create(path: &Path) -> Result<Self, Failure> {
        match File::create_new(path) {
            Err(error) if error.kind() != ErrorKind::AlreadyExists => {
                Err(Failure::at(path, "create it", error))
            }
            Ok(_) | Err(_) => Self::open(path),
        }
    }

    /// Adds the lines of a client, if the whole is valid then.
    pub(super) fn add(self, lines: &str) -> Result<(), Failure> {
        let gap = match self.text.as_bytes() {
            [] => "",
            [.., b'\n'] => "\n",
            _ => "\n\n",
        };
        let added = format!("{gap}{lines}");
        let failed = |reason: String| Failure::at(&self.path, "add the client", reason);
        Clients::parse(&format!("{}{added}", self.text)).map_err(failed)?;
        // One write at the end: a node that reads meanwhile finds all of it or nothing.
        let file = File::options().append(true).open(&self.path);
        let written =
            file.and_then(|mut file| file.write_all(added.as_bytes()).and_then(|()| file.sync_all()));
        written.map_err(|error| failed(error.to_string()))
    }

    /// Gives a client the hash of another token.
    pub(super) fn replace_hash(self, name: &str, hash: &str) -> Result<(), Failure> {
        let (mut clients, place) = self.find(name)?;
        let Some(old) = clients.clients[place].token_sha256.replace(hash.to_owned()) else {
            let reason = format!("{name} has a certificate and no token: issue another certificate");
            return Err(Failure::at(&self.path, "rotate the token", reason));
        };
        self.write(&self.text.replace(&old, hash), &clients)
    }

    /// Removes a client. Gives the number of those that are left.
    pub(super) fn remove(self, name: &str) -> Result<usize, Failure> {
        let (mut clients, place) = self.find(name)?;
        clients.clients.remove(place);
        self.write(&without_client(&self.text, place), &clients)?;
        Ok(clients.clients.len())
    }

    fn find(&self, name: &str) -> Result<(Clients, usize), Failure> {
        let clients =
            Clients::parse(&self.text).map_err(|reason| Failure::at(&self.path, "read it", reason))?;
        let names: Vec<&str> = clients.clients.iter().map(|client| &*client.name).collect();
        // The name is not repeated: it may be a token by mistake.
        let place = names.iter().position(|known| *known == name).ok_or_else(|| {
            let known = if names.is_empty() { "no client".to_owned() } else { names.join(", ") };
            Failure::at(&self.path, "find a client of this name", format!("the file lists {known}"))
        })?;
        Ok((clients, place))
    }

    /// Overwrites the file with `edited`. If that does not list the `wanted` clients, they are written anew, without comments.
    ///
    /// A new file would lose access lists and links, and a container that mounts the old one would keep the revoked token.
    fn write(&self, edited: &str, wanted: &Clients) -> Result<(), Failure> {
        let write = || {
            let text = match Clients::parse(edited) {
                Ok(clients) if clients == *wanted => edited.to_owned(),
                _ if wanted.clients.is_empty() => String::new(),
                _ => toml::to_string(wanted).map_err(io::Error::other)?,
            };
            let mut file = File::options().write(true).open(&self.path)?;
            // The padding hides the old end from a node that reads before the file is cut.
            file.write_all(
                format!("{text}{}", "\n".repeat(self.text.len().saturating_sub(text.len()))).as_bytes(),
            )?;
            file.set_len(text.len() as u64)?;
            file.sync_all()
        };
        write().map_err(|error| Failure::at(&self.path, "replace it", error))
    }
}

fn directory_of(file: &Path) -> &Path {
    file.parent().unwrap_or(file)
}

/// The text without the table `[[client]]` of this number, from 0. Lines that hold only a comment stay.
fn without_client(text: &str, place: usize) -> String {
    let mut begun = 0;
    let stays = |line: &&str| {
        let line = line.trim_start_matches('\u{feff}').trim_start();
        begun += usize::from(line.starts_with("[["));
        begun != place + 1 || line.starts_with('#')
    };
    text.split_inclusive('\n').filter(stays).collect()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};

    use super::*;

    #[test]
    fn a_client_is_rotated_and_revoked_and_the_rest_stays() {
        let directory = tempfile::tempdir().unwrap();
        let (path, link) = (directory.path().join("tokens.toml"), directory.path().join("link"));
        let (old, new) = ("a".repeat(64), "b".repeat(64));
        let ci =
            format!("[[client]]\nname = 'ci'\ntoken_sha256 = '{old}'\n[client.groups.x]\nread = ['']\n\n");
        let rest = "# Anna's\n[[client]]\nname = 'anna' # until May\ncertificate = 'anna.example'\n";
        fs::write(&path, format!("{ci}{rest}")).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).unwrap();
        symlink(&path, &link).unwrap();
        let (open, text) = (|| TokenFile::open(&link).unwrap(), || fs::read_to_string(&path).unwrap());
        open().replace_hash("ci", &new).unwrap();
        assert_eq!(text(), format!("{}{rest}", ci.replace(&old, &new)));
        assert!(open().replace_hash("anna", &old).unwrap_err().to_string().contains("has a certificate"));
        assert!(open().remove("bob").unwrap_err().to_string().contains("the file lists ci, anna"));
        assert_eq!((open().remove("ci").unwrap(), text()), (1, rest.to_owned()));
        assert!(link.is_symlink() && fs::metadata(&path).unwrap().mode() & 0o777 == 0o640);
        fs::write(&path, "client = [{ name = 'a', certificate = 'a' }, { name = 'b', certificate = 'b' }]")
            .unwrap();
        assert_eq!(open().remove("a").unwrap(), 1);
        assert_eq!(Clients::parse(&text()).unwrap().clients[0].name, "b");
    }
}
