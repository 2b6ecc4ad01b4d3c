//! The profile that a node announces to the other members.

/// What a node tells the other members of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Profile {
    /// Where its peers reach it, `host:port`. Without it, that is the address it listens on, or the one that peers see.
    pub endpoint: Option<String>,
    /// Where it is: a room, a rack, a data centre.
    pub zone: String,
    /// What it is for.
    pub roles: Vec<String>,
    /// Where clients reach its HTTP, `host:port`.
    pub http: String,
}

/// Maximum size of all texts of a profile together, in bytes.
const TEXTS_MAX: usize = 256;

impl Profile {
    /// Checks that every node can remember it.
    ///
    /// # Errors
    /// Why it is refused.
    pub fn check(&self) -> Result<(), String> {
        let texts = self.roles.iter().chain([&self.zone, &self.http]).chain(&self.endpoint);
        match texts.map(|text| text.len() + 1).sum::<usize>() {
            bytes if bytes > TEXTS_MAX => Err(format!(
                "addresses, zone and roles have {bytes} bytes together, the maximum is {TEXTS_MAX}"
            )),
            _ => Ok(()),
        }
    }
}
