//! A program that serves `listen.app` is an instance of the service with its name, as the section `[registry]` describes it.

mod address;
mod settings;
mod task;

pub(crate) use settings::{RegistrySettings, SECTION};
pub(crate) use task::{ProgramName, SelfRegistration};
