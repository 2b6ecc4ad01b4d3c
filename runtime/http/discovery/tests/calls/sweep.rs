//! Steady traffic from two nodes to instances that die, stall or flap, with and without a majority.

use std::cell::{Cell, RefCell};
use std::future::pending;
use std::time::Duration;

use futures_util::future::join_all;
use synod::protocols::balance::Reason;
use synod::protocols::prng::Prng;
use synod::sim::for_each_seed;
use synod_discovery::calls::{
    BalancerConfig, BreakerState, CallOptions, CallTarget, Failure, Policy, ServiceClient, Strategy,
};
use synod_discovery::registry::Registry;
use tokio::time::{Instant, sleep, timeout};

use super::nodes::{ms, start, stock};
use crate::world::{VOTERS, run, seconds};

const STRATEGIES: [Strategy; 5] = [
    Strategy::PeakEwma,
    Strategy::RoundRobin,
    Strategy::WeightedRoundRobin,
    Strategy::LeastConnections,
    Strategy::ConsistentHash,
];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    Dead,
    Stalled,
    /// Executes each request, and loses every other answer.
    Flapping,
}

/// The instances behind the addresses. The port is the position.
struct Instances {
    faults: Vec<Cell<Option<Fault>>>,
    /// Of the flapping instance, by caller.
    loses_next: [Cell<bool>; 2],
    rng: RefCell<Prng>,
}

/// What one caller saw of the calls that began in one period.
#[derive(Debug, Default)]
struct Tally {
    /// By instance, without the trials of an ejected one.
    attempts: [u32; 4],
    trials: u32,
    failed: u32,
    succeeded: u32,
}

impl Instances {
    async fn serve(
        &self,
        caller: usize,
        instance: usize,
        executions: &Cell<u32>,
    ) -> Result<(), Failure<&'static str>> {
        let fault = self.faults[instance].get();
        executions.set(executions.get() + u32::from(fault != Some(Fault::Dead)));
        let latency = self.rng.borrow_mut().duration(ms(2), ms(10));
        sleep(latency).await;
        let loses = &self.loses_next[caller];
        match fault {
            Some(Fault::Dead) => Err(Failure::not_executed("refused")),
            Some(Fault::Stalled) => pending().await,
            Some(Fault::Flapping) if loses.replace(!loses.get()) => Err(Failure::unknown("reset")),
            Some(Fault::Flapping) | None => Ok(()),
        }
    }

    /// Makes a call after each `interval`. Half of them are repeatable, and some are dropped early.
    async fn load(&self, caller: usize, client: &ServiceClient, time: Duration, interval: Duration) -> Tally {
        let (tally, start) = (RefCell::new(Tally::default()), Instant::now());
        let call = async |number: u32| {
            tokio::time::sleep_until(start + interval * number).await;
            let (is_repeatable, is_dropped) = (self.chance(0.5), self.chance(0.05));
            let options = CallOptions::new().key(number.to_le_bytes());
            let options = if is_repeatable { options.repeatable() } else { options };
            let executions = Cell::new(0);
            let call = client.call_with(options, |to: CallTarget| {
                let (mut tally, instance) = (tally.borrow_mut(), usize::from(to.port()));
                *if to.reason() == Reason::Trial {
                    &mut tally.trials
                } else {
                    &mut tally.attempts[instance]
                } += 1;
                self.serve(caller, instance, &executions)
            });
            match timeout(if is_dropped { ms(1) } else { seconds(60) }, call).await {
                Ok(Ok(())) => tally.borrow_mut().succeeded += 1,
                Ok(Err(_)) => tally.borrow_mut().failed += 1,
                Err(_) => assert!(is_dropped, "a call outlived its deadline"),
            }
            assert!(is_repeatable || executions.get() <= 1, "a call with an unknown outcome was repeated");
        };
        join_all((0..(time.as_millis() / interval.as_millis()) as u32).map(call)).await;
        tally.into_inner()
    }

    async fn traffic(&self, clients: &[ServiceClient], time: Duration, interval: Duration) -> Vec<Tally> {
        join_all(clients.iter().enumerate().map(|(caller, client)| self.load(caller, client, time, interval)))
            .await
    }

    fn chance(&self, probability: f64) -> bool {
        self.rng.borrow_mut().chance(probability)
    }

    async fn one_fails(&self, clients: &[ServiceClient], victim: usize, fault: Fault) {
        self.traffic(clients, seconds(1), ms(10)).await;
        self.faults[victim].set(Some(fault));
        let later = async {
            sleep(seconds(3)).await;
            self.traffic(clients, seconds(12), ms(40)).await
        };
        let (_, later) = tokio::join!(biased; self.traffic(clients, seconds(3), ms(10)), later);
        for tally in later {
            // A flapping instance can pass a trial, and is then ejected again.
            let allowed = if fault == Fault::Flapping && tally.trials > 0 { 15 } else { 0 };
            assert!(
                tally.attempts[victim] <= allowed && tally.trials <= 3,
                "{victim} is {fault:?}: {tally:?}"
            );
            assert!(
                tally.failed <= tally.trials + tally.attempts[victim],
                "{victim} is {fault:?}: {tally:?}"
            );
        }
        self.faults[victim].set(None);
        self.traffic(clients, seconds(40), ms(100)).await;
        for tally in self.traffic(clients, seconds(3), ms(10)).await {
            assert!(tally.attempts[victim] > 0 && tally.failed == 0, "{victim} was {fault:?}: {tally:?}");
        }
    }

    async fn all_fail(&self, clients: &[ServiceClient], fault: Fault) {
        self.faults.iter().for_each(|instance| instance.set(Some(fault)));
        self.traffic(clients, seconds(12), ms(40)).await;
        assert!(clients.iter().all(|client| client.explain().breaker != BreakerState::Closed));
        self.faults.iter().for_each(|instance| instance.set(None));
        self.traffic(clients, seconds(20), ms(100)).await;
        for explanation in clients.iter().map(ServiceClient::explain) {
            assert_eq!(
                (explanation.breaker, explanation.in_progress),
                (BreakerState::Closed, 0),
                "{explanation}"
            );
        }
    }
}

#[test]
#[ignore = "slow"]
fn no_seed_keeps_calling_a_failed_instance_or_forgets_a_recovered_one() {
    for_each_seed(0..6, |seed| {
        run(seed, &VOTERS, start, async |cluster| {
            let mut rng = Prng::fork(seed, 38);
            let (count, strategy) = (rng.between(2, 4) as usize, *rng.pick(&STRATEGIES).unwrap());
            let policy = Policy::default().deadline(seconds(2)).balancer(BalancerConfig::new(strategy));
            let registry = Registry::of(&cluster.node("c").await).unwrap();
            for port in 0..count {
                registry.register(stock(&format!("s{port}")).at("stock.test", port as u16)).await.unwrap();
            }
            let mut clients = Vec::new();
            for name in ["a", "b"] {
                let node = cluster.node(name).await;
                Registry::of(&node).unwrap().synced().await;
                clients.push(ServiceClient::new(&node, "stock", policy.clone()).unwrap());
            }
            sleep(seconds(1)).await;
            if seed % 2 == 1 {
                cluster.kill("c");
                cluster.partition(&["a"]);
            }
            let (victim, fault) = (
                rng.below(count as u64) as usize,
                [Fault::Dead, Fault::Stalled, Fault::Flapping][seed as usize % 3],
            );
            println!("seed {seed}: {strategy:?} over {count} instances");
            let last_fault = *rng.pick(&[Fault::Dead, Fault::Stalled]).unwrap();
            let instances = Instances {
                faults: vec![Cell::new(None); count],
                loses_next: Default::default(),
                rng: rng.into(),
            };
            instances.one_fails(&clients, victim, fault).await;
            instances.all_fail(&clients, last_fault).await;
        });
    });
}
