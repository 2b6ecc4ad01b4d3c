//! Live reads on a socket: those whose answers go to the client, and those that say whether the socket may stay open.
//!
//! A read is pulled only while the queue has room, so nothing gathers for a slow client. The node itself reopens a read after a
//! passing failure, because a new socket would also interrupt the client's channels and presence.

use std::sync::Arc;
use std::time::Duration;

use actix_web::http::StatusCode;
use futures_util::StreamExt;
use serde_json::{Value, json};
use synod::actor::Backoff;
use synod::internal::actors::retry::Pauses;
use synod::internal::entities::{LiveAnswer, LiveUpdate, RawLiveRead};
use synod::internal::wire::address::stable_hash;
use synod::services::entities::{LiveRead, RowCursor};
use synod_macros::boxed;
use tokio::time::{sleep, timeout};

use crate::http::{HttpError, HttpResult};
use crate::live::event_stream::{RECONNECT_DELAY, check_names};
use crate::live::permission::{next_refusal, withdrawal};
use crate::live::read_failure::{ReadFailure, json_of};
use crate::sockets::close::TRY_AGAIN_LATER;
use crate::sockets::frame::TextFrame;
use crate::sockets::read_table::ReadTable;
use crate::sockets::resume_cursors::CursorClaim;
use crate::sockets::socket::Socket;

/// The close code of a client that has lost a right.
const FORBIDDEN: u16 = 4403;
/// The pauses before a read is opened again.
const BACKOFF: Backoff = Backoff::between(Duration::from_secs(1), Duration::from_secs(30));

/// One read that a socket forwards.
struct ForwardedRead {
    socket: Socket,
    table: Arc<ReadTable>,
    /// Its number in that table.
    number: u64,
    name: String,
    read: RawLiveRead,
    /// Ends each of its cursors, and differs for another entity or name.
    tag: String,
    /// After the last row that the client has, or that is in the queue.
    cursor: Option<RowCursor>,
    is_live: bool,
    pauses: Pauses,
}

impl Socket {
    /// Sends the answers of a live read or a follower as `{"read": NAME, "data": …}`, until the socket ends.
    ///
    /// A follower's frames have a `cursor`. A client that reconnects with the last one in the query parameter `after.NAME` gets each
    /// row once. A second read with the same name replaces the first, and begins without that cursor.
    ///
    /// A name has 1 to 64 letters, digits, `-`, `_` and `.`, and a socket has at most 100 reads. The client gets any failure as
    /// `{"read": NAME, "error": …}`, as the manual's page "Events of live reads" describes.
    pub fn forward<T>(&self, name: &str, read: LiveRead<T>) {
        if let Err(failure) = self.forward_raw(name, read.into()) {
            self.send(&failure_frame(name, &failure));
        }
    }

    /// Ends the read with this name, and sends `{"read": NAME, "stopped": true}` after its last answer. The client then drops its cursor.
    pub fn stop_forwarding(&self, name: &str) {
        let Some(table) = ReadTable::of(self) else { return };
        table.remove(self, &forwarding_task(name));
        drop(self.request().cursors.claim(name));
        self.send(&stop_frame(name));
    }

    /// Keeps the socket open only while `permission` gives `true`, for a right that an entity keeps. If you add several, all must hold.
    ///
    /// It waits for the first answer, so await it before you join a channel or forward a read. The socket closes with 4403 a moment
    /// after the answer becomes `false`, and with 1013 once the read is no longer [live](LiveRead::is_live).
    ///
    /// Each different permission counts towards the socket's 100 reads, until [`stop_checking`](Self::stop_checking).
    ///
    /// # Errors
    /// 403 if the first answer is `false`, 503 if the entity does not answer, and 400 above the limit. The socket is closed then.
    #[boxed]
    pub async fn only_while(&self, permission: LiveRead<bool>) -> HttpResult<()> {
        self.begin_checking(permission.into()).await.map_err(|failure| {
            self.close_for(&failure);
            let status = StatusCode::from_u16(failure.status).unwrap_or(StatusCode::FORBIDDEN);
            HttpError::new(status, failure.error.as_str().unwrap_or_default())
        })
    }

    /// Undoes [`only_while`](Self::only_while) for the same method, entity and arguments. Call it after the client has left what the
    /// permission guards.
    pub fn stop_checking(&self, permission: LiveRead<bool>) {
        if let Some(table) = ReadTable::of(self) {
            table.remove(self, &checking_task(&RawLiveRead::from(permission)));
        }
    }

    async fn begin_checking(&self, permission: RawLiveRead) -> Result<(), ReadFailure> {
        let task = checking_task(&permission);
        let mut updates = self.counted(permission).into_updates();
        if let Some(failure) = next_refusal(&mut updates).await {
            return Err(failure);
        }
        let Some(table) = ReadTable::of(self) else { return Ok(()) };
        let (socket, own_table) = (self.clone(), table.clone());
        table.insert(&task, |number| {
            self.spawn(&task, move || {
                Box::pin(async move {
                    let failure = withdrawal(updates).await;
                    own_table.if_open(number, &|| socket.close_for(&failure));
                })
            });
        })
    }

    fn forward_raw(&self, name: &str, read: RawLiveRead) -> Result<(), ReadFailure> {
        let Some(table) = ReadTable::of(self) else { return Ok(()) };
        let task = forwarding_task(name);
        if table.remove(self, &task) {
            self.send(&stop_frame(name));
        }
        let bad_name = |rule: String| ReadFailure { status: 400, cause: "bad_value", error: rule.into() };
        check_names(&[name]).map_err(bad_name)?;
        let tag = format!("{:08x}", stable_hash([name, "/", read.entity_name()].concat().as_bytes()) as u32);
        let claim = self.request().cursors.claim(name);
        let seed = self.queue().statistics().random_delay(BACKOFF.most).subsec_nanos();
        table.insert(&task, |number| {
            let forwarded = ForwardedRead {
                socket: self.clone(),
                table: table.clone(),
                number,
                name: name.to_owned(),
                read: self.counted(read),
                tag,
                cursor: None,
                is_live: true,
                pauses: BACKOFF.pauses(seed.into()),
            };
            self.spawn(&task, move || Box::pin(forwarded.run(claim)));
        })
    }

    /// Counts the read's memory towards the shares of the client.
    fn counted(&self, mut read: RawLiveRead) -> RawLiveRead {
        if let Some(address) = self.request().address {
            read.count_for(address, self.request().principal.get());
        }
        read
    }

    fn close_for(&self, failure: &ReadFailure) {
        let code = if failure.status == 403 { FORBIDDEN } else { TRY_AGAIN_LATER };
        self.close(code, failure.error.as_str().unwrap_or_default());
    }
}

impl ForwardedRead {
    async fn run(mut self, claim: CursorClaim) {
        if let Err(failure) = self.resume(claim).await {
            self.send(&failure_frame(&self.name, &failure));
            return self.table.finish(&self.socket, self.number);
        }
        while let Err(failure) = self.relay().await {
            self.socket.ready().await;
            self.send(&failure_frame(&self.name, &failure));
            if !is_retried(&failure) {
                return self.table.finish(&self.socket, self.number);
            }
            self.is_live = false;
            sleep(self.pauses.take()).await;
        }
    }

    /// Begins at the cursor with which the client has connected. That counts only for the first read of its name.
    async fn resume(&mut self, claim: CursorClaim) -> Result<(), ReadFailure> {
        if let Ok(sent) = claim.await {
            self.cursor = Some(parse_cursor(sent.text(), &self.name, &self.tag)?);
        }
        Ok(())
    }

    /// Opens the read at its cursor, and sends its updates until it fails or has closed the socket.
    async fn relay(&mut self) -> Result<(), ReadFailure> {
        let read = self.cursor.clone().into_iter().fold(self.read.clone(), RawLiveRead::after);
        let mut updates = read.into_updates();
        let mut is_unreachable = false;
        loop {
            self.socket.ready().await;
            let next = if is_unreachable {
                timeout(RECONNECT_DELAY, updates.next()).await
            } else {
                Ok(updates.next().await)
            };
            let Ok(next) = next else {
                // Another node may reach the entity.
                self.socket.close_for(&ReadFailure::unreachable());
                return Ok(());
            };
            let update = next.ok_or_else(ReadFailure::unreachable)??;
            is_unreachable = matches!(update, LiveUpdate::Unreachable);
            // Other reads may have taken the room meanwhile.
            self.socket.ready().await;
            self.set_live(!is_unreachable && !matches!(update, LiveUpdate::Stale));
            if let LiveUpdate::Answer(answer) = update {
                self.send_answer(&answer)?;
            }
        }
    }

    fn set_live(&mut self, is_live: bool) {
        if std::mem::replace(&mut self.is_live, is_live) != is_live {
            self.send(&json!({ "read": self.name, "live": is_live }));
        }
    }

    fn send(&self, frame: &Value) {
        self.table.if_open(self.number, &|| self.socket.send(frame));
    }

    /// It does not decode the answer, so a variant that this version lacks still reaches the client.
    fn send_answer(&mut self, answer: &LiveAnswer) -> Result<(), ReadFailure> {
        let data = json_of(answer, 400)?;
        // Neither a name nor a cursor has a character that JSON escapes.
        let head = format!(r#"{{"read":"{}","data":"#, self.name);
        let mut end = "}".to_owned();
        if let Some(cursor) = answer.cursor() {
            end = format!(r#","cursor":"{cursor}-{}"}}"#, self.tag);
            self.cursor = Some(cursor);
        }
        let frame = TextFrame::from_json(&[head.as_bytes(), &data[..], end.as_bytes()]);
        self.table.if_open(self.number, &|| self.socket.queue().push(&frame));
        self.pauses.reset();
        Ok(())
    }
}

fn forwarding_task(name: &str) -> String {
    format!("read/{name}")
}

fn checking_task(permission: &RawLiveRead) -> String {
    format!("permission/{}", permission.identity())
}

fn parse_cursor(text: &str, name: &str, tag: &str) -> Result<RowCursor, ReadFailure> {
    // The cursor of a page or of a server-sent event has no tag.
    let (place, given_tag) = text.split_once('-').unwrap_or((text, tag));
    let mistake = match place.parse::<RowCursor>() {
        Ok(cursor) if given_tag == tag => return Ok(cursor),
        Ok(_) => "is the cursor of another read",
        Err(_) => "is no cursor",
    };
    let error = format!("after.{name} {mistake}: drop the rows that you have, and connect without it");
    Err(ReadFailure { status: 400, cause: "bad_cursor", error: error.into() })
}

fn stop_frame(name: &str) -> Value {
    json!({ "read": name, "stopped": true })
}

fn failure_frame(name: &str, failure: &ReadFailure) -> Value {
    let mut frame = failure.fields(Some(name));
    frame["retry"] = is_retried(failure).into();
    frame
}

/// The deploy that mends a mistake in a method also gives the client a new socket.
fn is_retried(failure: &ReadFailure) -> bool {
    let is_mistake = matches!(failure.cause, "not_read_only" | "not_followable");
    (failure.is_passing() || failure.may_pass_later()) && !is_mistake
}
