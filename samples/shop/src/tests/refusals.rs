//! The response of a route whose transaction is refused.
//!
//! The conversion needs a package that depends on `synod-app`, so the tests of that crate cannot show it.

use synod_app::SimClient;
use synod_app::actix_web::http::StatusCode;
use synod_app::prelude::*;
use synod_app::synod::sim::SimCluster;

/// The three errors have the same encoding.
#[derive(Debug, Serialize, Deserialize, Wire)]
pub(crate) struct Closed(u64);

#[derive(Debug, Serialize, Deserialize, Wire)]
pub(crate) struct Lacks(u64);

#[derive(Debug, Serialize, Deserialize, Wire)]
pub(crate) struct Unconverted(u64);

impl From<Closed> for HttpError {
    fn from(Closed(day): Closed) -> Self {
        Self::new(StatusCode::GONE, format!("closed on day {day}"))
    }
}

impl From<Lacks> for HttpError {
    fn from(Lacks(cents): Lacks) -> Self {
        Self::new(StatusCode::PAYMENT_REQUIRED, format!("{cents} cents are missing"))
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Wallet {
    cents: u64,
}

#[entity("wallet")]
impl Wallet {
    fn apply(&mut self, cents: u64) {
        self.cents = cents;
    }

    pub(crate) fn withdraw(wallet: &mut Live<Self>, cents: u64) -> Result<(), Lacks> {
        wallet.persist(wallet.cents.checked_sub(cents).ok_or(Lacks(cents))?);
        Ok(())
    }

    pub(crate) fn borrow(wallet: &mut Live<Self>) -> Result<(), Unconverted> {
        Err(Unconverted(wallet.cents))
    }

    pub(crate) fn settle(wallet: &mut Live<Self>, way: String, payer: String) -> Result<(), Closed> {
        match way.as_str() {
            "cash" => wallet.include(Self::at(payer).withdraw(5)),
            "loan" => wallet.include(Self::at(payer).borrow()),
            _ => return Err(Closed(7)),
        }
        Ok(())
    }
}

async fn settle(node: Data<Node>, path: Path<(String, String)>) -> HttpResult<String> {
    let (way, payer) = path.into_inner();
    let key = format!("{way}-{payer}");
    node.transact(Wallet::at("shop").settle(way, payer)).idempotent(&key).await??;
    Ok(String::new())
}

#[test]
fn a_refusal_is_converted_as_the_error_of_the_message_that_has_returned_it() {
    let app = || App::new("wallets").shards(4).entity::<Wallet>().post("/settle/{way}/{payer}", settle);
    let test = async |cluster: SimCluster| {
        let client = SimClient::of(&cluster.node("n1").await);
        for (way, status) in [("cheque", 410), ("cash", 402), ("loan", 409)] {
            // The payers are in several shards. The second request for each gets the reply that its key keeps.
            for payer in ["shop", "ann", "bob", "eve"].repeat(2) {
                let response = client.post(&format!("/settle/{way}/{payer}"), ()).await.unwrap();
                assert_eq!(response.status(), status, "{way} of {payer}");
            }
        }
    };
    SimCluster::run(0, &["n1"], move |boot| app().start_simulated(boot, ""), test);
}
