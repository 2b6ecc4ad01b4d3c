//! A user's name and money. The entity's id is that of the signed-in caller.

use synod::services::entities::{Entity, StateVersion};
use synod_app::prelude::*;

pub const WELCOME_EUROS: u32 = 5000;

#[derive(Clone, Default, Wire, Serialize, Deserialize)]
pub struct User {
    /// The name that other bidders see, once the user has joined.
    pub name: Option<String>,
    /// The money that is in no bid.
    pub euros: u64,
}

/// An event has only what changes. With the whole next state, a rolled-back program would drop the fields that it lacks.
#[derive(Serialize, Deserialize)]
pub enum Event {
    Named(String),
    NewBalance(u64),
}

#[entity("user", gateway)]
impl User {
    const STATE_VERSION: StateVersion<Self> = StateVersion::after::<UserV1>();

    fn apply(&mut self, event: Event) {
        match event {
            Event::Named(name) => self.name = Some(name),
            Event::NewBalance(euros) => self.euros = euros,
        }
    }

    #[unique("name")]
    fn name(&self) -> Option<String> {
        self.name.as_deref().map(str::to_lowercase)
    }

    /// Gives your name and your money.
    pub fn profile(&self) -> User {
        self.clone()
    }

    /// Takes a name that no other user has, and gives you play money.
    pub async fn join(flow: Workflow<Self>, name: String) -> Result<(), StepError> {
        let name = name.replace(is_invisible, "").split_whitespace().collect::<Vec<_>>().join(" ");
        let claim = USER_NAME.change(flow.entity_id(), Some(&name.to_lowercase()));
        match flow.transact("join", (Self::at(flow.entity_id()).welcome(name), claim)).await? {
            Err(error) if error.position() == Some(1) => Err(StepError::new("That name is taken.")),
            result => Ok(result.map(drop)?),
        }
    }

    pub fn welcome(user: &mut Live<Self>, name: String) -> Result<(), String> {
        require(user.name.is_none(), "You have a name already.")?;
        require((1..=50).contains(&name.chars().count()), "A name has 1 to 50 characters.")?;
        user.persist(Event::Named(name));
        user.persist(Event::NewBalance(user.euros + u64::from(WELCOME_EUROS)));
        Ok(())
    }

    pub fn deposit(user: &mut Live<Self>, euros: u32) {
        user.persist(Event::NewBalance(user.euros + u64::from(euros)));
    }

    pub fn withdraw(user: &mut Live<Self>, euros: u32) -> Result<(), String> {
        let euros = user.euros.checked_sub(euros.into()).ok_or("You have too little money.")?;
        user.persist(Event::NewBalance(euros));
        Ok(())
    }
}

/// The state and the event of the first version, which existing data directories have.
#[derive(Default, Serialize, Deserialize)]
struct UserV1 {
    name: Option<String>,
    euros: u64,
}

impl Entity for UserV1 {
    type Event = Self;

    fn apply(&mut self, next: Self) {
        *self = next;
    }
}

impl From<UserV1> for User {
    fn from(UserV1 { name, euros }: UserV1) -> Self {
        Self { name, euros }
    }
}

/// Only a projection would get such events.
impl From<UserV1> for Event {
    fn from(old: UserV1) -> Self {
        Self::NewBalance(old.euros)
    }
}

pub fn require(condition: bool, refusal: &str) -> Result<(), String> {
    condition.then_some(()).ok_or_else(|| refusal.to_owned())
}

/// Such a character would make a taken name free: controls, blanks, and Unicode's default ignorable code points.
fn is_invisible(letter: char) -> bool {
    let code = u32::from(letter);
    (letter.is_control() && !letter.is_whitespace())
        || matches!(code, 0xAD | 0x34F | 0x61C | 0x115F | 0x1160 | 0x17B4 | 0x17B5 | 0x180B..=0x180F)
        || matches!(code, 0x200B..=0x200F | 0x202A..=0x202E | 0x2060..=0x206F | 0x2800 | 0x3164)
        || matches!(code, 0xFE00..=0xFE0F | 0xFEFF | 0xFFA0 | 0xFFF0..=0xFFFC)
        || matches!(code, 0x1BCA0..=0x1BCA3 | 0x1D173..=0x1D17A | 0xE0000..=0xE0FFF)
}
