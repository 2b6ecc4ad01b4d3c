//! Programs that differ in their stored parts. Each module has the parts at the top of this file, except those that it defines itself.

use std::time::Duration;

use synod::prelude::*;
use synod::services::entities::{Collection, StateVersion};

use crate::entities::generated_changes::model::{INSTALMENTS, Step, View};

pub(super) struct Program {
    pub(super) name: &'static str,
    pub(super) kinds: fn() -> Kinds,
    /// The key of its index is so many times the cents.
    pub(super) index_factor: u32,
}

/// Each with the worst class of its deploy after [`first`], and that of the roll-back.
pub(super) const CHANGED: [(Program, &str, Option<&str>); 16] = [
    (state_and_event_field::PROGRAM, "safe", Some("safe")),
    (event_variant::PROGRAM, "one-way", Some("refuses")),
    (second_collection::PROGRAM, "one-way", Some("refuses")),
    (swapped_key::PROGRAM, "misreads", None),
    (other_arm::PROGRAM, "alters", None),
    (row_and_message_field::PROGRAM, "safe", Some("safe")),
    (renamed_message::PROGRAM, "one-way", Some("one-way")),
    (renamed_field::PROGRAM, "misreads", None),
    (state_version::PROGRAM, "one-way", Some("refuses")),
    (row_version::PROGRAM, "one-way", Some("refuses")),
    (other_index::PROGRAM, "safe", Some("safe")),
    (other_unique::PROGRAM, "safe", Some("safe")),
    (renamed_kind::PROGRAM, "safe", Some("safe")),
    (converted_key::PROGRAM, "one-way", Some("refuses")),
    (new_arm::PROGRAM, "one-way", Some("refuses")),
    (reformatted_apply::PROGRAM, "safe", Some("safe")),
];

const SEATS: Collection<Seat, Sales> = Collection::new("seats");

#[derive(Serialize, Deserialize)]
enum Event<P> {
    Paid(P),
    Named(String),
    Rung(u32),
}

fn paid<P>(payment: P) -> Event<P> {
    Event::Paid(payment)
}

#[derive(Serialize, Deserialize)]
enum Payment {
    Cash { cents: u32 },
}

impl Payment {
    fn new(cents: u32) -> Self {
        Self::Cash { cents }
    }

    /// The cents and the tip.
    fn amounts(self) -> (u32, u32) {
        let Self::Cash { cents } = self;
        (cents, 0)
    }
}

#[derive(Serialize, Deserialize)]
struct Seat {
    row: u32,
    number: u32,
}

#[derive(Wire, Serialize, Deserialize)]
pub(crate) struct Bell {
    rings: u32,
}

const BELL: Bell = Bell { rings: 1 };

/// A struct with a sum, and perhaps with a second sum that has a default.
macro_rules! sums {
    ($name:ident { $(#[$attribute:meta])* $sum:ident }) => {
        #[derive(Default, Serialize, Deserialize)]
        pub(super) struct $name {
            $(#[$attribute])*
            $sum: u32,
        }

        impl $name {
            fn raise(&mut self, amounts: (u32, u32)) {
                self.$sum += amounts.0;
            }

            fn sums(&self) -> (u32, Option<u32>) {
                (self.$sum, None)
            }
        }
    };
    ($name:ident { $sum:ident, $second:ident }) => {
        #[derive(Default, Serialize, Deserialize)]
        pub(super) struct $name {
            $sum: u32,
            #[serde(default)]
            $second: u32,
        }

        impl $name {
            fn raise(&mut self, amounts: (u32, u32)) {
                self.$sum += amounts.0;
                self.$second += amounts.1;
            }

            fn sums(&self) -> (u32, Option<u32>) {
                (self.$sum, Some(self.$second))
            }
        }
    };
}

sums!(Till { cents });
sums!(Sales { count });

/// The entity of a program. A seat that has no row yet goes into the last of its collections.
macro_rules! hall {
    () => { hall!(["hall"], [SEATS], "hall.Ring", 2, clone, {}); };
    (kind: $($kind:tt)+) => { hall!([$($kind)+], [SEATS], "hall.Ring", 2, clone, {}); };
    (collections: $seats:tt) => { hall!(["hall"], $seats, "hall.Ring", 2, clone, {}); };
    (reminder: $id:tt) => { hall!(["hall"], [SEATS], $id, 2, clone, {}); };
    (index_factor: $factor:tt) => { hall!(["hall"], [SEATS], "hall.Ring", $factor, clone, {}); };
    (unique: $unique:tt) => { hall!(["hall"], [SEATS], "hall.Ring", 2, $unique, {}); };
    (constants: $constants:tt) => { hall!(["hall"], [SEATS], "hall.Ring", 2, clone, $constants); };
    (apply: $apply:tt) => { hall!(["hall"], [SEATS], "hall.Ring", 2, clone, {}, $apply); };
    ($kind:tt, $seats:tt, $id:tt, $factor:tt, $unique:ident, $constants:tt) => {
        hall!($kind, $seats, $id, $factor, $unique, $constants, {
            fn apply(&mut self, event: Event<Payment>) {
                match event {
                    Event::Paid(payment) => self.till.raise(payment.amounts()),
                    Event::Named(nick) => self.nick = nick,
                    Event::Rung(rings) => self.rings += rings,
                }
            }
        });
    };
    ([$($kind:tt)+], [$($seats:ident),+], $id:tt, $factor:tt, $unique:ident, { $($constants:tt)* }, { $($apply:tt)* }) => {
        pub(in crate::entities::generated_changes) const PROGRAM: Program =
            Program { name: module_path!(), kinds: || Kinds::default().entity::<Hall>(), index_factor: $factor };

        #[derive(Default, Serialize, Deserialize)]
        pub(super) struct Hall {
            pub(super) till: Till,
            pub(super) nick: String,
            pub(super) rings: u32,
        }

        #[entity($($kind)+, strict, collections($($seats),+))]
        impl Hall {
            $($constants)*

            $($apply)*

            pub(crate) fn act(hall: &mut Live<Self>, step: Step) -> View {
                match step {
                    Step::Look => {}
                    Step::Pay(cents) => {
                        for _ in 0..INSTALMENTS {
                            hall.persist(paid(Payment::new(cents)));
                        }
                    }
                    Step::Sell(seat) => Self::sell(hall, Seat { row: seat / 10, number: seat % 10 }),
                    Step::Remind(name) => hall.remind(&name, Duration::from_secs(6), HallRing { bell: BELL }),
                    Step::Name(nick) => hall.persist(Event::Named(nick)),
                }
                Self::view(hall)
            }

            /// It reads all rows too. So the program that has last written a hall can read all of it.
            #[wire(id = $id)]
            pub(crate) fn ring(hall: &mut Live<Self>, bell: Bell) {
                Self::view(hall);
                hall.persist(Event::Rung(bell.rings));
            }

            #[index]
            pub(crate) fn by_cents(&self) -> Option<u32> {
                Some($factor * self.till.sums().0).filter(|key| *key > 0)
            }

            #[unique("nick")]
            pub(crate) fn nick(&self) -> String {
                self.nick.$unique()
            }

            fn sell(hall: &mut Live<Self>, seat: Seat) {
                let all = [$($seats),+];
                let found = all.iter().find_map(|seats| Some((*seats, seats.get(&*hall, &seat)?)));
                let (seats, mut sales) = found.unwrap_or((all[all.len() - 1], Sales::default()));
                sales.raise((1, 1));
                seats.put(hall, seat, sales);
            }

            fn view(hall: &Live<Self>) -> View {
                let mut rows = Vec::<(Seat, Sales)>::new();
                $(rows.extend($seats.range(..).page(hall, 100).rows);)+
                let mut sales = Vec::new();
                for (seat, row) in &rows {
                    sales.push((10 * seat.row + seat.number, row.sums().0));
                }
                sales.sort_unstable();
                let stamps: Option<u32> = rows.iter().map(|(_, row)| row.sums().1).sum();
                let (cents, tips) = hall.till.sums();
                View { cents, nick: hall.nick.clone(), sales, rings: hall.rings, tips, stamps }
            }
        }
    };
}

pub(super) mod first {
    use super::*;

    hall!();
}

mod state_and_event_field {
    use super::*;

    #[derive(Serialize, Deserialize)]
    pub(super) enum Payment {
        Cash {
            cents: u32,
            #[serde(default)]
            tip: u32,
        },
    }

    impl Payment {
        fn new(cents: u32) -> Self {
            Self::Cash { cents, tip: 1 }
        }

        fn amounts(self) -> (u32, u32) {
            let Self::Cash { cents, tip } = self;
            (cents, tip)
        }
    }

    sums!(Till { cents, tips });
    hall!();
}

mod event_variant {
    use super::*;

    #[derive(Serialize, Deserialize)]
    pub(super) enum Payment {
        Card { cents: u32 },
        Cash { cents: u32 },
    }

    impl Payment {
        fn new(cents: u32) -> Self {
            Self::Card { cents }
        }

        fn amounts(self) -> (u32, u32) {
            let (Self::Card { cents } | Self::Cash { cents }) = self;
            (cents, 0)
        }
    }

    hall!();
}

pub(super) mod second_collection {
    use super::*;

    const BALCONY: Collection<Seat, Sales> = Collection::new("balcony");

    hall!(collections: [SEATS, BALCONY]);
}

mod swapped_key {
    use super::*;

    const SEATS: Collection<Seat, Sales> = Collection::new("seats");

    #[derive(Serialize, Deserialize)]
    struct Seat {
        number: u32,
        row: u32,
    }

    hall!();
}

mod row_and_message_field {
    use super::*;

    const SEATS: Collection<Seat, Sales> = Collection::new("seats");
    const BELL: Bell = Bell { rings: 1, is_loud: true };

    #[derive(Wire, Serialize, Deserialize)]
    pub(crate) struct Bell {
        rings: u32,
        #[serde(default)]
        is_loud: bool,
    }

    sums!(Sales { count, stamps });
    hall!();
}

mod renamed_message {
    use super::*;

    hall!(reminder: "hall.Chime");
}

mod renamed_field {
    use super::*;

    sums!(Till {
        #[serde(default)]
        takings
    });
    hall!();
}

mod state_version {
    use super::*;

    impl From<first::Hall> for Hall {
        fn from(old: first::Hall) -> Self {
            Self { till: Till { takings: old.till.cents }, nick: old.nick, rings: old.rings }
        }
    }

    sums!(Till { takings });
    hall!(constants: { const STATE_VERSION: StateVersion<Self> = StateVersion::after::<first::Hall>(); });
}

mod row_version {
    use super::*;

    const SEATS: Collection<Seat, Sales> = Collection::new("seats").with_earlier::<super::Sales>();

    impl From<super::Sales> for Sales {
        fn from(old: super::Sales) -> Self {
            Self { tickets: old.count }
        }
    }

    sums!(Sales { tickets });
    hall!();
}

pub(super) mod other_index {
    use super::*;

    hall!(index_factor: 3);
}

/// Its hosts claim all stored values again. The values stay, because no nick has a capital letter.
mod other_unique {
    use super::*;

    hall!(unique: to_lowercase);
}

mod renamed_kind {
    use super::*;

    const SEATS: Collection<Seat, Sales> = Collection::new("chairs").was("seats");

    hall!(kind: "theatre", was = "hall");
}

pub(super) mod converted_key {
    use super::*;

    const SEATS: Collection<Seat, Sales> = Collection::new("places").converted_from(&super::SEATS, &convert);

    #[derive(Serialize, Deserialize)]
    struct Seat {
        number: u32,
        row: u32,
    }

    fn convert(old: super::Seat, sales: Sales) -> (Seat, Sales) {
        (Seat { number: old.number, row: old.row }, sales)
    }

    hall!();
}

/// Its events count half cents. So it is right alone, and wrong for the events of any other program.
mod other_arm {
    use super::*;

    fn paid(payment: Payment) -> Event<Payment> {
        Event::Paid(Payment::new(2 * payment.amounts().0))
    }

    hall!(apply: {
        fn apply(&mut self, event: Event<Payment>) {
            match event {
                Event::Paid(payment) => self.till.raise((payment.amounts().0 / 2, 0)),
                Event::Named(nick) => self.nick = nick,
                Event::Rung(rings) => self.rings += rings,
            }
        }
    });
}

/// The same change by a new event.
mod new_arm {
    use super::*;

    #[derive(Serialize, Deserialize)]
    pub(super) enum Event<P> {
        Paid(P),
        PaidHalves(P),
        Named(String),
        Rung(u32),
    }

    fn paid(payment: Payment) -> Event<Payment> {
        Event::PaidHalves(Payment::new(2 * payment.amounts().0))
    }

    hall!(apply: {
        fn apply(&mut self, event: Event<Payment>) {
            match event {
                Event::Paid(payment) => self.till.raise(payment.amounts()),
                Event::PaidHalves(payment) => self.till.raise((payment.amounts().0 / 2, 0)),
                Event::Named(nick) => self.nick = nick,
                Event::Rung(rings) => self.rings += rings,
            }
        }
    });
}

mod reformatted_apply {
    use super::*;

    hall!(apply: {
        fn apply(&mut self, happened: Event<Payment>) {
            match happened {
                Event::Rung(rings) => {
                    self.rings += rings;
                }
                // The nick is unique.
                Event::Named(nick) => self.nick = nick,
                Event::Paid(payment) => {
                    self.till.raise(payment.amounts());
                }
            }
        }
    });
}
