//! The key that signs requests: a fixed one, or a profile in a shared credentials file of AWS's tools.

use std::path::PathBuf;
use std::{fs, io};

use rusty_s3::Credentials;

#[derive(Clone)]
pub(super) enum CredentialSource {
    Fixed(Credentials),
    File { path: PathBuf, profile: String },
}

impl CredentialSource {
    /// Reads a file each time. Its errors have the kind that is retried, because another program may be rewriting it.
    pub(super) fn current(&self) -> io::Result<Credentials> {
        let (path, profile) = match self {
            Self::Fixed(credentials) => return Ok(credentials.clone()),
            Self::File { path, profile } => (path, profile),
        };
        let reason = match fs::read_to_string(path).map(|text| of_profile(&text, profile)) {
            Ok(Some(credentials)) => return Ok(credentials),
            Ok(None) => format!("the profile [{profile}] needs aws_access_key_id and aws_secret_access_key"),
            Err(error) => error.to_string(),
        };
        Err(io::Error::other(format!("there is no key in {}: {reason}", path.display())))
    }
}

/// The key with this id, secret and optional session token.
pub(super) fn of_parts(parts: [Option<String>; 3]) -> Option<Credentials> {
    match parts {
        [Some(id), Some(secret), Some(token)] => Some(Credentials::new_with_token(id, secret, token)),
        [Some(id), Some(secret), None] => Some(Credentials::new(id, secret)),
        _ => None,
    }
}

fn of_profile(text: &str, profile: &str) -> Option<Credentials> {
    let (mut parts, mut is_inside) = ([None, None, None], false);
    for line in text.lines() {
        if let Some(heading) = line.trim().strip_prefix('[') {
            is_inside = heading.split_once(']').is_some_and(|(name, _)| name.trim() == profile);
        } else if is_inside && let Some((name, value)) = line.split_once('=') {
            let at = match name.trim().to_ascii_lowercase().as_str() {
                "aws_access_key_id" => 0,
                "aws_secret_access_key" => 1,
                "aws_session_token" => 2,
                _ => continue,
            };
            // A comment may follow.
            parts[at] = value.split_whitespace().next().map(str::to_owned);
        }
    }
    of_parts(parts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_parts_of_a_key_come_from_one_profile() {
        let text = "[default]\r\naws_access_key_id=a\r\naws_secret_access_key = b # new\r\n#aws_session_token=old\r\n\
                    [ role ] ; hourly\nAWS_ACCESS_KEY_ID = c\naws_secret_access_key = d\naws_session_token = e==\n\
                    [half]\naws_access_key_id = f\naws_secret_access_key =\n";
        assert!(of_profile(text, "default") == Some(Credentials::new("a", "b")));
        assert!(of_profile(text, "role") == Some(Credentials::new_with_token("c", "d", "e==")));
        assert!(of_profile(text, "half").is_none() && of_profile(text, "absent").is_none());
    }
}
