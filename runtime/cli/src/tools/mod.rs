//! The development tools: the commands of `synod_tools`, or a refusal in a build without the feature `tools`.

#[cfg(any(test, not(feature = "tools")))]
mod absent;
mod command;
#[cfg(feature = "tools")]
mod present;

#[cfg(not(feature = "tools"))]
pub(crate) use absent::{HELP, host};
pub(crate) use command::ToolCommand;
#[cfg(feature = "tools")]
pub(crate) use present::{HELP, host};
