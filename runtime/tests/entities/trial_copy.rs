//! A copy for trying handles messages, and starts nothing that could reach the outside.

use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use synod::node::TrialCopy;
use synod::prelude::*;
use synod::services::entities::{FeedBatch, Projection};
use tokio::time::sleep;

use crate::entities::world::{NAMES, TIMEOUT, run_cluster};

#[derive(Default, Serialize, Deserialize)]
struct Mailer(Vec<String>);

#[entity("mailer", strict)]
impl Mailer {
    fn apply(&mut self, cause: String) {
        self.0.push(cause);
        self.0.sort();
    }

    pub(super) fn mail(mailer: &mut Live<Self>, cause: String) -> Vec<String> {
        mailer.persist(cause);
        mailer.0.clone()
    }

    pub(super) fn plan(mailer: &mut Live<Self>) {
        mailer.persist("plan".to_owned());
        mailer.remind("mail", Duration::from_secs(1), MailerMail { cause: "reminder".into() });
    }

    pub(super) async fn notify(flow: Workflow<Self>) -> Result<(), StepError> {
        let cause = flow.call("send", async |_key| Ok("call".to_owned())).await?;
        flow.change("record", move |mailer| mailer.persist(cause)).await
    }
}

struct Witness(Arc<AtomicBool>);

impl Projection for Witness {
    type Entity = Mailer;

    async fn apply(&self, _: FeedBatch<Mailer>) -> Result<(), Box<dyn Error>> {
        self.0.store(true, Ordering::Relaxed);
        Ok(())
    }
}

#[test]
#[ignore = "medium"]
fn only_the_original_runs_reminders_jobs_projections_and_calls() {
    run_cluster(&NAMES, 0, async |world| {
        sleep(Duration::from_secs(3)).await;
        let original = Kinds::default().entity::<Mailer>().with_jobs::<Mailer>().with_feed("mailer");
        let copy = original.clone().with_settings(Arc::<TrialCopy>::default());
        for (id, kinds, expected) in
            [("original", original, "ask call job plan reminder"), ("copy", copy, "ask plan")]
        {
            world.restart(Some(kinds)).await;
            let is_projected = Arc::new(AtomicBool::new(false));
            for host in NAMES {
                world.node(host).projection("witness", "mailer", Witness(is_projected.clone())).unwrap();
            }
            world.rest().await;
            let mailers = world.node("writer").entities_of::<Mailer>().unwrap();
            mailers.get(id).plan().deadline(TIMEOUT).await.unwrap();
            mailers.get(id).notify().start(id).await.unwrap();
            mailers.job(id).start(|it| it.mail("job")).await.unwrap();
            sleep(Duration::from_secs(8)).await;
            assert_eq!(mailers.get(id).mail("ask").await.unwrap().join(" "), expected);
            assert_eq!(is_projected.load(Ordering::Relaxed), id == "original");
        }
    });
}
