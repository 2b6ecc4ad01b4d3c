//! `synod backup`. Applications have the same command, so it is in `synod_app`.

#[cfg(test)]
mod tests;

pub(crate) use synod_commands::backup::BackupCommand;
