//! A blocking client for S3 and compatible stores, with the few requests that backups need.

mod bucket;
mod credentials;
mod download;
mod settings;
#[cfg(test)]
mod tests;
mod upload;

pub(crate) use bucket::Bucket;
pub use bucket::is_url;
pub(crate) use download::Download;
pub use settings::S3Settings;
pub(crate) use upload::Upload;
