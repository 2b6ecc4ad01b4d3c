//! An operator's actions on a healthy cluster, by the manual's steps and with the usual mistakes. Each step mends what it broke.

use std::time::Duration;

use synod::node::Founders;
use synod::services::replicated::Change;
use tokio::time::{sleep, timeout};

use crate::operator::checks::{id, voters};
use crate::operator::clients::{GROUP, Kind};
use crate::operator::fleet::{Disk, File, Fleet, Layout, NAMES, Name, TIMEOUT};
use crate::sim_nodes::named;

#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    KillAll,
    RollingRestart,
    ChangeAddresses,
    /// The first map, the group and the service get other voters.
    MoveVotes,
    /// A node is drained, and added again later.
    Drain,
    /// A node dies and is removed, and is added again later.
    Remove,
    LoseDisk,
    /// The node that founded alone loses its disk, and has no address of another one.
    LoseLoneFounder,
    /// Two of the three voters of something start without their volumes.
    Unmount(Kind),
    /// The same for the first map, while all nodes that could tell them of the cluster are down.
    UnmountAlone,
    SwapDisks,
    Recover,
    Restore,
}

impl Fleet {
    /// Starts all five nodes, and adds the group.
    pub(super) async fn found_cluster(&self) {
        self.restart(&self.names(), Disk::Own);
        self.add_group(self.layout.founders()).await;
        self.is_well().await;
        if self.layout == Layout::Grown {
            for name in &NAMES[1..] {
                self.add(name, File::default(), Disk::Own).await;
                self.assign_votes(&Kind::MAPS).await;
            }
            self.is_well().await;
        }
    }

    pub(super) async fn take(&self, step: Step) {
        match step {
            Step::KillAll => self.kill_all().await,
            Step::RollingRestart => {
                for name in self.draw(usize::MAX, self.names()) {
                    self.stop(name).await;
                    self.restart(&[name], Disk::Own);
                    let member = self.member(name).await;
                    self.eventually(&format!("{name} is ready"), async || member.is_ready().await).await;
                }
            }
            Step::ChangeAddresses => self.change_addresses().await,
            Step::MoveVotes => {
                for kind in Kind::MAPS {
                    self.set_voters(kind, self.draw(3, self.names())).await;
                }
            }
            Step::Drain => Box::pin(self.drain()).await,
            Step::Remove => Box::pin(self.remove()).await,
            Step::LoseDisk => Box::pin(self.lose_disk()).await,
            Step::LoseLoneFounder => Box::pin(self.lose_lone_founder()).await,
            Step::Unmount(kind) => Box::pin(self.unmount(kind)).await,
            Step::UnmountAlone => Box::pin(self.unmount_alone()).await,
            Step::SwapDisks => Box::pin(self.swap_disks()).await,
            Step::Recover => return Box::pin(self.recover()).await,
            Step::Restore => Box::pin(self.restore()).await,
        }
        self.is_well().await;
    }

    pub(super) async fn add_group(&self, founders: &[Name]) {
        let founders =
            Founders { voters: founders.iter().map(|name| named(name)).collect(), witnesses: Vec::new() };
        let groups = self.member(self.pick(self.names())).await.groups;
        let add = async || groups.add(GROUP, Some(founders.clone()), TIMEOUT / 8).await.is_ok();
        self.eventually("the group is added", add).await;
    }

    /// Gives these maps three voters if there are so many nodes, and gives voters that lost their disks their votes back.
    pub(super) async fn assign_votes(&self, kinds: &[Kind]) {
        for &kind in kinds {
            let at_rest = async || self.leader(kind).await.filter(|(_, it)| it.membership.goal().is_none());
            let mut voters = voters(&self.found(&format!("{kind:?} has a leader"), at_rest).await.1);
            voters.extend(self.draw(3_usize.saturating_sub(voters.len()), self.others(&voters)));
            self.set_voters(kind, voters).await;
        }
    }

    async fn set_voters(&self, kind: Kind, mut wanted: Vec<Name>) {
        wanted.sort_unstable();
        let change = async || {
            let (map, status) = self.leader(kind).await?;
            let replace =
                wanted.iter().map(|name| id(name)).filter(|it| status.flaws.contains_key(it)).collect();
            let change =
                Change { voters: wanted.iter().map(|name| id(name)).collect(), replace, ..Change::default() };
            map.replicated()?.change_members(&change, TIMEOUT / 8).await.ok()?;
            // The leader may not have met a new disk yet, which gets no entries until it is taken in.
            for name in &wanted {
                let (_, own) = self.running().get(name)?.replica(kind).await?;
                (own.commit.0 > 0 && voters(&own) == wanted).then_some(())?;
            }
            Some(())
        };
        self.found(&format!("{wanted:?} vote in {kind:?}"), change).await;
    }

    /// Starts a node with the address of one member.
    async fn add(&self, name: Name, file: File, disk: Disk) {
        let seed = self.pick(self.names());
        self.files.borrow_mut().insert(name, file);
        self.start(name, disk, &[seed]);
        let member = self.member(name).await;
        self.eventually(&format!("{name} is ready"), async || member.is_ready().await).await;
    }

    async fn kill_all(&self) {
        self.kill(&self.names());
        for name in self.draw(usize::MAX, self.names()) {
            sleep(Duration::from_millis(self.pick([0, 0, 100, 2000]))).await;
            self.restart(&[name], Disk::Own);
        }
    }

    /// The voters get each other's new addresses, and every other node that of one voter.
    async fn change_addresses(&self) {
        let voters = self.quorums().await.0[&Kind::Map][0].clone();
        self.kill(&self.names());
        self.port.set(self.port.get() + 1);
        for name in self.names() {
            let known = if voters.contains(&name) { 3 } else { 1 };
            self.start(name, Disk::Own, &self.draw(known, voters.iter().copied()));
        }
    }

    async fn drain(&self) {
        let [name, asked] = [(); 2].map(|()| self.pick(self.names()));
        let (leaving, asked) = (self.member(name).await.cluster, self.member(asked).await.cluster);
        self.eventually(&format!("{name} is drained"), async || asked.drain(name).await.is_ok()).await;
        let has_left = async || timeout(Duration::from_secs(1), leaving.left()).await.is_ok();
        self.eventually(&format!("{name} leaves"), has_left).await;
        self.stop(name).await;
        self.go_on_without(name).await;
    }

    async fn remove(&self) {
        let (name, quorums) = (self.pick(self.names()), self.quorums().await);
        self.kill(&[name]);
        self.lacks(&[name], &quorums).await;
        let is_only_silent =
            async || self.complaints().await.iter().all(|problem| problem.service == "silence");
        self.eventually("no service has a problem with one node down", is_only_silent).await;
        let asked = self.pick(self.running().into_values()).cluster;
        self.eventually(&format!("{name} is removed"), async || asked.remove(name).await.is_ok()).await;
        self.go_on_without(name).await;
    }

    /// Checks the cluster without a node that has left, and adds it again on its old disk or an empty one.
    async fn go_on_without(&self, name: Name) {
        let file = self.files.borrow_mut().remove(name).expect("it was a member");
        for kind in Kind::MAPS {
            let is_out = async || {
                self.leader(kind).await.is_some_and(|(_, it)| it.membership.member(id(name)).is_none())
            };
            self.eventually(&format!("{kind:?} goes on without {name}"), is_out).await;
        }
        self.assign_votes(&Kind::MAPS).await;
        self.is_well().await;
        if self.pick([true, false]) {
            self.kill_all().await;
            self.is_well().await;
        }
        let (file, disk) = self.pick([(file, Disk::Own), (File::default(), Disk::Lost)]);
        println!("  {name} returns on {disk:?}");
        self.add(name, file, disk).await;
    }

    async fn lose_disk(&self) {
        let (name, quorums) = (self.pick(self.names()), self.quorums().await);
        if self.pick([true, false]) {
            self.files.borrow_mut().insert(name, File::default());
        }
        println!("  {name} loses its disk, and has {:?}", self.files.borrow()[name]);
        self.restart(&[name], Disk::Lost);
        self.member(name).await;
        self.lacks(&[name], &quorums).await;
        for (kind, service, words) in [
            (Kind::Map, "map", format!("{name} lost its disk")),
            (Kind::Group, "replicas", format!("synod member --group {GROUP} replace {name}")),
            (Kind::Service, "replicas", format!("{name} lost its disk and has no vote in stock")),
        ] {
            if quorums.0[&kind][0].contains(&name) {
                self.reports(service, &words).await;
            }
        }
        self.assign_votes(&Kind::MAPS).await;
    }

    async fn lose_lone_founder(&self) {
        let identity = self.member("b").await.cluster.identity();
        self.kill(&["a"]);
        // Long enough for the others to dial rarely, so that it founds first.
        sleep(Duration::from_secs(10)).await;
        self.stray.set(Some("a"));
        self.start("a", Disk::Lost, &[]);
        let explains = |text: &str| text.contains(identity.as_ref().unwrap()) && text.contains("join =");
        // It may stop before it has started everything.
        let member = self.started("a").await.ok();
        if member.as_ref().is_none_or(|member| member.cluster.identity() != identity) {
            match member {
                Some(member) => {
                    let failure = timeout(TIMEOUT, member.node.failed()).await.expect("it stops").to_string();
                    assert!(explains(&failure), "{failure}");
                }
                None => sleep(Duration::from_secs(1)).await,
            }
            self.start("a", Disk::Own, &[]);
            let refusal = self.started("a").await.err().expect("it stays stopped");
            assert!(explains(&refusal), "{refusal}");
            assert!(refusal.contains("delete its file `stopped`"), "{refusal}");
        }
        // With an address it asks first, whatever its file says about founders.
        self.restart(&["a"], Disk::Lost);
        self.stray.set(None);
        self.assign_votes(&Kind::MAPS).await;
    }

    /// One of the two directories has no first map, which could tell whose it is.
    async fn swap_disks(&self) {
        let voters = self.quorums().await.0[&Kind::Map][0].clone();
        let two = [self.pick(self.others(&voters)), self.pick(voters)];
        for [name, owner] in [two, [two[1], two[0]]] {
            self.kill(&two);
            self.start(name, Disk::Of(owner), &NAMES);
            let refusal = self.started(name).await.err().expect("a wrong directory is refused");
            assert!(refusal.contains(&format!("belongs to {owner}, and this node is {name}")), "{refusal}");
        }
        self.restart(&two, Disk::Own);
    }

    async fn unmount(&self, kind: Kind) {
        let quorums = self.quorums().await;
        // Those that the first map does not need come first: nodes can found nothing without it.
        let mut empty = self.draw(3, self.pick(&quorums.0[&kind]).clone());
        empty.sort_by_key(|name| quorums.0[&Kind::Map][0].contains(name));
        empty.truncate(2);
        println!("  {empty:?} start without their volumes");
        self.restart(&empty, Disk::Unmounted);
        self.lacks(&empty, &quorums).await;
        self.restart(&empty, Disk::Own);
    }

    async fn unmount_alone(&self) {
        let quorums = self.quorums().await;
        // A lone founder that reaches nobody founds.
        let voters =
            quorums.0[&Kind::Map][0].iter().filter(|name| self.files.borrow()[**name].founders.len() != 1);
        let empty = self.draw(2, voters.copied().collect::<Vec<_>>());
        self.kill(&self.names());
        self.restart(&empty, Disk::Unmounted);
        self.lacks(&self.names(), &quorums).await;
        self.restart(&self.names(), Disk::Own);
    }
}
