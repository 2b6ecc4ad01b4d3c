//! The checks by which the compiler refuses a send or reminder that would lose an error or another reminder.
//!
//! Each public method evaluates them in its own `const` block, so that the compiler shows the line of the program.

use synod_actors::actor::RemoteMessage;
use synod_wire::Wire;

/// Fails if the message's method returns a `Result`.
///
/// ```compile_fail,E0080
/// use synod::prelude::*;
///
/// type Outcome = Result<(), String>;
///
/// #[derive(Default, Serialize, Deserialize)]
/// struct Account;
///
/// #[entity("account")]
/// impl Account {
///     fn apply(&mut self, (): ()) {}
///
///     pub fn deposit(account: &mut Live<Self>) -> Outcome {
///         Account::at("other").deposit().send(account);
///         Ok(())
///     }
/// }
///
/// let _kinds = Kinds::default().entity::<Account>();
/// ```
pub(crate) const fn check_infallible<M: RemoteMessage>() {
    assert!(
        !<M::Result as Wire>::IS_STD_RESULT,
        "this method returns a `Result`, and nobody reads the `Err` of a send or reminder: \
         use a method that handles the failure itself and returns no `Result`, or `ask` in a workflow. \
         If the `Err` may be lost, write `send_ignoring_error`, `remind_ignoring_error` or `remind_at_ignoring_error`. \
         An `Err` also undoes a reminder that its handler has set again"
    );
}

/// Fails if two messages of this type can differ, so that the type cannot name a reminder.
///
/// ```compile_fail,E0080
/// use synod::prelude::*;
///
/// #[derive(Default, Serialize, Deserialize)]
/// struct Hall;
///
/// #[entity("hall")]
/// impl Hall {
///     fn apply(&mut self, (): ()) {}
///
///     pub fn release(hall: &mut Live<Self>, seat: u32) {
///         hall.this().release(seat).remind(hall, std::time::Duration::ZERO);
///     }
/// }
///
/// let _kinds = Kinds::default().entity::<Hall>();
/// ```
pub(crate) const fn check_no_parameters<M>() {
    assert!(
        size_of::<M>() == 0,
        "this method has parameters, so its reminders need names, or one would replace another: \
         write `entity.remind(name, after, message)`, `entity.remind_at(name, time, message)` and `entity.forget(name)`, \
         as in `hall.remind(&format!(\"release {{seat}}\"), after, HallRelease {{ seat }})`. \
         A reminder that was set without a name is stored under the id of its message, such as \"hall.Release\": \
         use that name to keep one reminder for the method"
    );
}
