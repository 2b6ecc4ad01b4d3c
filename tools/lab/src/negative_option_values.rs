//! Lets options of the command line reject a negative number with their own message.

use clap::Arg;

/// Lets a negative number reach the option's own check. Otherwise it is reported as an unknown option.
pub(crate) fn with_negative_numbers(option: Arg) -> Arg {
    let has_value = option.get_action().takes_values();
    option.allow_negative_numbers(has_value)
}
