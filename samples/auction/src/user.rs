//! A user's name and money. The entity's id is that of the signed-in caller.

use synod::services::entities::Unique;
use synod_app::prelude::*;

pub const NAMES: Unique<User> = Unique::new("name");
pub const WELCOME_EUROS: u32 = 5000;

#[derive(Clone, Default, Wire, Serialize, Deserialize)]
pub struct User {
    /// The name that other bidders see, once the user has joined.
    pub name: Option<String>,
    /// The money that is in no bid.
    pub euros: u64,
}

#[entity("user", strict, gateway)]
impl User {
    fn apply(&mut self, next: User) {
        *self = next;
    }

    /// Gives your name and your money.
    pub fn profile(&self) -> User {
        self.clone()
    }

    /// Takes a name that no other user has, and gives you play money.
    pub async fn join(flow: Workflow<Self>, name: String) -> Result<(), StepError> {
        let name = name.split_whitespace().collect::<Vec<_>>().join(" ");
        let claim = NAMES.change(flow.entity_id(), Some(&name.to_lowercase()));
        match flow.transact("join", (Self::at(flow.entity_id()).welcome(name), claim)).await? {
            Err(error) if error.position() == Some(1) => Err(StepError::new("That name is taken.")),
            result => Ok(result.map(drop)?),
        }
    }

    pub fn welcome(user: &mut Live<Self>, name: String) -> Result<(), String> {
        require(user.name.is_none(), "You have a name already.")?;
        require((1..=50).contains(&name.chars().count()), "A name has 1 to 50 characters.")?;
        user.persist(User { name: Some(name), euros: user.euros + u64::from(WELCOME_EUROS) });
        Ok(())
    }

    pub fn deposit(user: &mut Live<Self>, euros: u32) {
        user.persist(User { euros: user.euros + u64::from(euros), ..user.profile() });
    }

    pub fn withdraw(user: &mut Live<Self>, euros: u32) -> Result<(), String> {
        let euros = user.euros.checked_sub(euros.into()).ok_or("You have too little money.")?;
        user.persist(User { euros, ..user.profile() });
        Ok(())
    }
}

pub fn require(condition: bool, refusal: &str) -> Result<(), String> {
    condition.then_some(()).ok_or_else(|| refusal.to_owned())
}
