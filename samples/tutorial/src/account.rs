//! The rules of an account.

use synod_app::prelude::*;

#[derive(Default, Serialize, Deserialize)]
pub struct Account {
    balance: u64,

    #[serde(default)]
    owner: String,
}

#[derive(Serialize, Deserialize)]
pub enum Event {
    Deposited(u32),
    Withdrawn(u32),
}

#[entity("account", clients)]
impl Account {
    fn apply(&mut self, event: Event) {
        match event {
            Event::Deposited(amount) => self.balance += u64::from(amount),
            Event::Withdrawn(amount) => self.balance -= u64::from(amount),
        }
    }

    pub fn balance(&self) -> u64 {
        self.balance
    }

    pub fn deposit(account: &mut Live<Self>, amount: u32) -> u64 {
        account.persist(Event::Deposited(amount));
        account.balance
    }

    pub fn transfer(account: &mut Live<Self>, to: String, amount: u32) -> Result<u64, String> {
        Self::withdraw(account, amount)?;
        Account::at(&to).deposit(amount).send(account);
        Ok(account.balance)
    }

    fn withdraw(account: &mut Live<Self>, amount: u32) -> Result<(), String> {
        if account.balance < u64::from(amount) {
            return Err(format!("the balance is only {}", account.balance));
        }
        account.persist(Event::Withdrawn(amount));
        Ok(())
    }

    pub async fn payout(flow: Workflow<Self>, amount: u32) -> Result<String, StepError> {
        let withdrawn = flow.change("withdraw", move |it| Self::withdraw(it, amount));
        if let Err(reason) = withdrawn.await? {
            return Ok(format!("refused: {reason}"));
        }
        let approved = flow.signal("approved", std::time::Duration::from_hours(24)).await;
        // An operator's cancel may end the wait, but must not interrupt what follows.
        let flow = flow.without_cancel();
        if approved != Ok(Some(true)) {
            flow.change("refund", move |it| Self::deposit(it, amount)).await?;
            return Ok("refunded".to_owned());
        }
        flow.call("pay", async |key| pay(&key, amount).await).await?;
        Ok("paid".to_owned())
    }

    pub fn charge(account: &mut Live<Self>, amount: u32) -> Result<(), String> {
        Self::withdraw(account, amount)
    }

    #[index]
    pub fn by_balance(&self) -> u64 {
        self.balance
    }
}

async fn pay(key: &str, amount: u32) -> Result<(), CallError> {
    synod_app::tracing::info!(key, amount, "paid");
    Ok(())
}
