//! Starting a driver: what it takes from its node, and the order in which it is put together.

use std::cell::Cell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::sync::Arc;

use actix::Actor;
use synod_actors::env::{Clock, Spawner, Start};
use synod_actors::links::{Courier, Spoken};
use synod_protocols::vec_map::VecMap;
use synod_protocols::{Outbox, Protocol, Timestamp};
use synod_storage::{Keys, Store};

use crate::driver::deadlines::Deadlines;
use crate::driver::disk::key_writes::KeyWrites;
use crate::driver::disk::log_writes::LogWrites;
use crate::driver::disk::space::DiskSpace;
use crate::driver::handle::DriverHandle;
use crate::driver::inbox::DriverInbox;
use crate::driver::input_queue::{DriverInput, InputLimits, InputQueue};
use crate::driver::input_queues::{DriverThreads, InputQueues};
use crate::driver::meters::{DriverMeters, ProtocolMeters};
use crate::driver::network::links::DriverLinks;
use crate::driver::network::peer_watches::{Vigil, Watches};
use crate::driver::snapshot::throttle::Throttle;
use crate::driver::state::Driver;

/// What a driver takes from its node.
#[derive(Clone)]
pub struct Context {
    /// From which the seed of each machine follows.
    pub seed: u64,
    /// Time.
    pub clock: Arc<dyn Clock>,
    /// Where the driver runs.
    pub spawner: Arc<dyn Spawner>,
    /// At which of the spawner's places.
    pub place: usize,
    /// The way to the drivers of the same protocol on other nodes.
    pub courier: Arc<dyn Courier>,
    /// Log and snapshots.
    pub store: Store,
    /// Where records are kept by key, for protocols that do so ([`Protocol::KEEPS_KEYS`]).
    pub keys: Option<Keys>,
    /// Where drivers count.
    pub meters: DriverMeters,
    /// How much may wait for the driver.
    pub limits: Limits,
    /// How fast snapshots are sent.
    pub throttle: Throttle,
    /// Who watches the nodes of peers; without it, machines that want to rely on that are told that nobody can be relied on.
    pub vigil: Option<Arc<dyn Vigil>>,
}

/// How much may wait for a driver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Bytes of users' commands; beyond it they are refused as busy.
    pub user_bytes: usize,
    /// Bytes of peers' frames; beyond it they are dropped, which protocols take for loss.
    pub peer_bytes: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { user_bytes: 32 << 20, peer_bytes: 64 << 20 }
    }
}

impl<P: Protocol> Driver<P> {
    /// Starts the driver of a protocol at a place. It runs until [`DriverHandle::shutdown`].
    #[must_use]
    pub fn start(context: Context) -> DriverHandle<P> {
        Self::start_several(context, DriverThreads::Actors(1))
    }

    /// The same with several drivers, at successive places. They share the protocol's machines, and each has the whole of the limits.
    pub(crate) fn start_several(context: Context, threads: DriverThreads) -> DriverHandle<P> {
        let (meters, Limits { user_bytes, peer_bytes }) = (context.meters.of(P::NAME), context.limits);
        let queues = InputQueues::new(threads, InputLimits { user_bytes, peer_bytes });
        let inbox = DriverInbox { inputs: queues.clone(), meters: meters.clone() };
        context.courier.subscribe(Spoken::of::<P>(), Arc::new(inbox));
        let space = queues.clone();
        context.store.log().on_space(move |available| space.push_to_all(|| DriverInput::Space(available)));
        if let Some(vigil) = &context.vigil {
            let silences = queues.clone();
            vigil.subscribe(Box::new(move |peer| silences.push_to_all(|| DriverInput::Silent { peer })));
        }
        for (number, inputs) in queues.all().iter().enumerate() {
            let (own, meters, inputs, queues) =
                (context.clone(), meters.clone(), inputs.clone(), queues.clone());
            let start: Start = Box::new(move || drop(Actor::start(Self::new(own, meters, inputs, queues))));
            let is_by_links = number == 0 && !matches!(threads, DriverThreads::Actors(_));
            let elsewhere = if is_by_links { context.spawner.start_by_links(start) } else { Err(start) };
            if let Err(start) = elsewhere {
                context.spawner.start_at(context.place.wrapping_add(number), start);
            }
        }
        DriverHandle::new(queues, context.store)
    }

    fn new(
        context: Context,
        meters: ProtocolMeters,
        inputs: Arc<InputQueue<P>>,
        queues: Arc<InputQueues<P>>,
    ) -> Self {
        let Context { seed, clock, courier, store, keys, throttle, vigil, .. } = context;
        Self {
            seed,
            clock,
            store,
            links: DriverLinks::new(courier, meters.clone()),
            meters,
            inputs,
            unfinished: None,
            queues,
            machines: BTreeMap::new(),
            coming: VecMap::new(),
            newcomers: VecDeque::new(),
            writes: LogWrites::default(),
            keys: KeyWrites::new(keys),
            deadlines: Deadlines::default(),
            outbox: Outbox::default(),
            applying: VecDeque::new(),
            broken: Vec::new(),
            deadline: Rc::new(Cell::new(Timestamp::NEVER)),
            last_generation: 0,
            throttle,
            room: DiskSpace::new(),
            watches: Watches::new(vigil),
            leaving: Vec::new(),
            stopping: Vec::new(),
        }
    }
}
