//! Decides which asks an actor that is behind leaves out: the excess of first calls, and asks that would be answered too late.
//!
//! It takes the time as an argument. It never decides about a tell.

use std::time::Duration;

use synod_protocols::Timestamp;
use synod_protocols::vec_map::VecMap;
use synod_wire::error::Cause;

use crate::overload::{CallWait, OverloadDetector};

/// The time that an answer needs to reach its caller.
const ANSWER_TIME: Duration = Duration::from_millis(10);
/// A method's time is forgotten when the method has not run for so long. Otherwise one slow run could exclude it for ever.
const TIME_LIFETIME: Duration = Duration::from_secs(5);
/// An overload has left an actor when none of its asks has been excess for so long.
const EXCESS_LIFETIME: Duration = Duration::from_secs(3);

/// The recent times of one actor's methods, while the actor is behind.
#[derive(Default)]
pub(crate) struct AskTriage {
    /// The id of the last message that was begun, and when.
    running: Option<(&'static str, Timestamp)>,
    /// By the id of the message.
    times: VecMap<&'static str, MethodTime>,
    /// The last excess ask since the overload has reached this actor. Senders judge all actors of an interface together.
    last_excess: Option<Timestamp>,
}

struct MethodTime {
    last: Duration,
    /// The shorter of the last two runs, because a single slow run says little.
    usual: Option<Duration>,
    ended: Timestamp,
}

/// An ask whose turn has come.
#[derive(Clone, Copy)]
pub(crate) struct WaitingAsk {
    /// The time until its deadline.
    pub(crate) left: Duration,
    /// `None` unless it is the first call of an HTTP request.
    pub(crate) wait: Option<CallWait>,
    /// Whether no other message waits.
    pub(crate) is_last: bool,
}

impl AskTriage {
    /// The actor is ready for a message, which is a tell if `ask` is `None`.
    ///
    /// # Errors
    /// The cause with which the ask fails in place of being handled.
    pub(crate) fn admit(
        &mut self,
        id: &'static str,
        ask: Option<WaitingAsk>,
        now: Timestamp,
    ) -> Result<(), Cause> {
        if let Some((ended, began)) = self.running.take() {
            let last = now.since(began);
            let usual = self.recent(ended, now).map(|before| before.last.min(last));
            self.times.insert(ended, MethodTime { last, usual, ended: now });
        }
        if let Some(ask) = ask {
            self.judge(ask, self.recent(id, now).and_then(|time| time.usual), now)?;
        }
        self.running = Some((id, now));
        Ok(())
    }

    /// The mailbox is empty. Returns whether to keep the triage, because a small excess often empties a short queue.
    pub(crate) fn note_idle(&mut self, now: Timestamp) -> bool {
        self.running = None;
        self.is_reached(now)
    }

    fn is_reached(&self, now: Timestamp) -> bool {
        self.last_excess.is_some_and(|last| now.since(last) < EXCESS_LIFETIME)
    }

    fn recent(&self, id: &'static str, now: Timestamp) -> Option<&MethodTime> {
        self.times.get(&id).filter(|time| now.since(time.ended) < TIME_LIFETIME)
    }

    fn judge(&mut self, ask: WaitingAsk, method_time: Option<Duration>, now: Timestamp) -> Result<(), Cause> {
        if let Some(wait) = ask.wait.filter(|wait| wait.is_excess()) {
            let is_reached = self.is_reached(now) || wait.waited >= OverloadDetector::WAIT_TOLERATED;
            self.last_excess = is_reached.then_some(now);
            // The last ask delays no other of this actor. But if one run does not explain its wait, many actors wait for the thread.
            let explained = OverloadDetector::WAIT_TOLERATED + method_time.unwrap_or_default();
            if is_reached && (!ask.is_last || wait.waited >= explained) {
                return Err(Cause::MailboxFull);
            }
        }
        let is_late = method_time.is_some_and(|time| ask.left < time + time / 4 + ANSWER_TIME);
        if is_late && !ask.is_last { Err(Cause::Timeout) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    /// A triage that has seen `slow` take 100 ms twice, and the moment after that.
    fn after_slow_run() -> (AskTriage, Timestamp) {
        let mut triage = AskTriage::default();
        assert_eq!(triage.admit("slow", None, Timestamp::ZERO), Ok(()));
        assert_eq!(triage.admit("slow", None, Timestamp::ZERO.after(ms(100))), Ok(()));
        (triage, Timestamp::ZERO.after(ms(200)))
    }

    #[test]
    fn an_ask_is_left_out_only_if_it_is_excess_or_too_late() {
        let first = |waited, is_overloaded| Some(CallWait { waited: ms(waited), is_overloaded });
        let cases = [
            ("slow", 1_000, None, false, Ok(())),
            ("slow", 100, None, false, Err(Cause::Timeout)),
            ("slow", 100, None, true, Ok(())),
            ("other", 100, None, false, Ok(())),
            ("slow", 1_000, first(3_000, false), false, Ok(())),
            ("slow", 1_000, first(499, true), false, Ok(())),
            ("slow", 1_000, first(500, true), false, Err(Cause::MailboxFull)),
            ("slow", 1_000, first(599, true), true, Ok(())),
            ("slow", 1_000, first(600, true), true, Err(Cause::MailboxFull)),
        ];
        for (id, left, wait, is_last, expected) in cases {
            let (mut triage, now) = after_slow_run();
            let ask = WaitingAsk { left: ms(left), wait, is_last };
            assert_eq!(
                triage.admit(id, Some(ask), now),
                expected,
                "{id}, {left} ms left, {wait:?}, {is_last}"
            );
        }
    }

    #[test]
    fn after_one_long_wait_the_excess_is_refused_sooner() {
        let (mut triage, now) = after_slow_run();
        let mut admits = |waited| {
            let wait = Some(CallWait { waited: ms(waited), is_overloaded: true });
            triage.admit("slow", Some(WaitingAsk { left: ms(1_000), wait, is_last: false }), now).is_ok()
        };
        assert_eq!([200, 500, 200, 199].map(&mut admits), [true, false, false, true]);
    }

    #[test]
    fn an_empty_mailbox_does_not_end_an_overload_at_once() {
        let (mut triage, now) = after_slow_run();
        let ask = |waited| {
            let wait = Some(CallWait { waited: ms(waited), is_overloaded: true });
            Some(WaitingAsk { left: ms(1_000), wait, is_last: false })
        };
        assert!(!triage.note_idle(now));
        assert_eq!(triage.admit("slow", ask(500), now), Err(Cause::MailboxFull));
        assert!(triage.note_idle(now));
        assert_eq!(triage.admit("slow", ask(200), now), Err(Cause::MailboxFull));
        assert_eq!(triage.admit("slow", ask(200), now.after(EXCESS_LIFETIME)), Ok(()));
    }

    #[test]
    fn a_method_that_is_always_skipped_is_tried_again() {
        let (mut triage, now) = after_slow_run();
        let ask = Some(WaitingAsk { left: ms(50), wait: None, is_last: false });
        assert_eq!(triage.admit("slow", ask, now), Err(Cause::Timeout));
        assert_eq!(triage.admit("slow", ask, now.after(TIME_LIFETIME)), Ok(()));
    }
}
