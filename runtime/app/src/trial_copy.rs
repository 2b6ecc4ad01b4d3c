//! The option `--copy-of`: restores a backup into a cluster for development, and marks its nodes for good.

use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};

use synod::node::Override;
use synod_commands::failure::Failure;
use synod_commands::output::{Form, note};
use synod_commands::processes::Place;
use synod_commands::restore::RestoreCommand;

/// Keys that begin like this may lead to another cluster, its data or its backups.
const FIXED_KEYS: [&str; 7] =
    ["cluster", "directory", "join", "peers", "tls", "http_peers", "backup_directory"];

/// A file beside the first node's data. While it exists, the data of all nodes is that of an incomplete restore, on which no node has run.
const UNFINISHED: &str = "synod-trial-copy.unfinished";

/// Restores `backup` if there is one, and says if the cluster is a copy. The files of the nodes may have the `sections`.
pub(crate) fn open_copy(
    backup: Option<&Path>,
    places: &[Place],
    set: &[Override],
    sections: Vec<&'static str>,
    form: Form,
) -> Result<(), Failure> {
    let unfinished = places.first().map(|it| it.directory.join(UNFINISHED)).unwrap_or_default();
    if backup.is_none() && unfinished.exists() {
        return Err(Failure::new(
            "--dir: the copy there was interrupted: give --copy-of again, or another --dir",
        ));
    }
    if let Some(backup) = backup {
        check_isolation(set)?;
        if let Some(used) = places.iter().find(|it| it.data().exists() && !unfinished.exists()) {
            return Err(Failure::new(format!(
                "--copy-of: {} has data: give another --dir, or leave --copy-of out to start that cluster again",
                used.directory.display()
            )));
        }
        let _lock = begin_anew(&unfinished, places)?;
        // The marks come first, so that no crash leaves data without them.
        for place in places {
            let mark = mark_of(&place.data());
            let written = File::create(&mark).and_then(|_| File::open(&place.directory)?.sync_all());
            written.map_err(|error| Failure::at(&mark, "write it", error))?;
        }
        let restore = RestoreCommand::of(backup, places.iter().map(Place::config).collect());
        if let Err(failure) = restore.skipping(sections).run(form) {
            if remove_data(places).is_ok() {
                for place in places {
                    let _ = fs::remove_file(mark_of(&place.data()));
                }
                let _ = fs::remove_file(&unfinished);
            }
            return Err(failure);
        }
        // If the file came back after a crash, the next copy would delete data that the nodes have written.
        let removed =
            fs::remove_file(&unfinished).and_then(|()| File::open(&places[0].directory)?.sync_all());
        removed.map_err(|error| Failure::at(&unfinished, "remove it", error))?;
    }
    if places.iter().any(|it| is_copy(&it.data())) {
        note(
            "note: this is a copy for trying, so reminders, jobs, projections and calls of workflows are off",
        );
    }
    Ok(())
}

/// Creates and locks the file `unfinished`, and removes what an interrupted copy has left.
fn begin_anew(unfinished: &Path, places: &[Place]) -> Result<File, Failure> {
    // Beside data the file is never created, because another command may just have finished that data.
    let is_new = places.iter().all(|it| !it.data().exists());
    let file = File::options().append(true).create(is_new).open(unfinished);
    let file = file.map_err(|error| Failure::at(unfinished, "write it", error))?;
    if matches!(file.try_lock(), Err(TryLockError::WouldBlock)) || !unfinished.exists() {
        return Err(Failure::new("--copy-of: another command is making a copy in this --dir"));
    }
    remove_data(places)?;
    Ok(file)
}

fn remove_data(places: &[Place]) -> Result<(), Failure> {
    for data in places.iter().map(Place::data).filter(|data| data.exists()) {
        fs::remove_dir_all(&data).map_err(|error| Failure::at(&data, "remove it", error))?;
    }
    Ok(())
}

/// Refuses options and variables that would connect a copy to its original. A shell may still have those of production.
pub(crate) fn check_isolation(set: &[Override]) -> Result<(), Failure> {
    let check = |origin: &str, key: &str| {
        let key = key.to_lowercase().replace('.', "_");
        if FIXED_KEYS.iter().any(|fixed| key.starts_with(*fixed)) {
            let reason =
                "a copy for trying must not reach another cluster or its backups: remove this setting";
            return Err(Failure::new(format!("{origin}: {reason}")));
        }
        Ok(())
    };
    for (name, _) in std::env::vars_os().filter(|(_, value)| !value.is_empty()) {
        let name = name.to_string_lossy();
        check(&name, name.strip_prefix("SYNOD_").unwrap_or_default())?;
    }
    set.iter().try_for_each(|it| check(&it.origin, &it.key))
}

/// Whether the node with this data directory or file belongs to a copy.
pub(crate) fn is_copy(data: &Path) -> bool {
    mark_of(data).exists()
}

/// It lies beside the directory, because a restore needs an empty one.
fn mark_of(data: &Path) -> PathBuf {
    data.with_file_name("synod-trial-copy")
}

#[cfg(test)]
mod tests {
    use synod_commands::processes::prepare;

    use super::*;

    #[test]
    fn an_interrupted_copy_never_starts_and_begins_anew() {
        let root = tempfile::tempdir().unwrap();
        let places = Place::all(root.path(), &[([127, 0, 0, 1], 1).into()], &[2]);
        prepare(root.path(), &places).unwrap();
        let backup = root.path().join("missing.backup");
        let refusal = |backup: Option<&Path>| {
            open_copy(backup, &places, &[], Vec::new(), Form::People).unwrap_err().to_string()
        };
        let running = begin_anew(&places[0].directory.join(UNFINISHED), &places).unwrap();
        fs::create_dir_all(places[0].data().join("log")).unwrap();
        assert!(refusal(Some(&backup)).contains("another command") && places[0].data().exists());
        // A child that another test is starting may still share the descriptor.
        running.unlock().unwrap();
        assert!(refusal(None).contains("give --copy-of again"));
        assert!(refusal(Some(&backup)).contains("missing.backup") && !places[0].data().exists());
        open_copy(None, &places, &[], Vec::new(), Form::People).unwrap();
    }

    #[test]
    fn a_refused_copy_marks_no_cluster() {
        let root = tempfile::tempdir().unwrap();
        let places = Place::all(root.path(), &[([127, 0, 0, 1], 1).into()], &[2]);
        prepare(root.path(), &places).unwrap();
        let backup = root.path().join("missing.backup");
        for key in ["join", "directory", "tls.key", "http.peers", "backup.directory"] {
            let set = [Override { origin: key.to_owned(), key: key.to_owned(), value: String::new() }];
            let refusal = open_copy(Some(&backup), &places, &set, Vec::new(), Form::People).unwrap_err();
            assert!(refusal.to_string().contains(&format!("{key}: a copy")), "{refusal}");
        }
        for cause in ["missing.backup", "has data"] {
            let refusal =
                open_copy(Some(&backup), &places, &[], Vec::new(), Form::People).unwrap_err().to_string();
            assert!(refusal.contains(cause) && !is_copy(&places[0].data()), "{refusal}");
            fs::create_dir_all(places[0].data()).unwrap();
        }
    }
}
