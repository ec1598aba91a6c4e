//! Background calls, made once or periodically while the benchmark continues.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use kperf_cluster::{RawRequest, Session};
use kperf_runtime::{
    Failure, async_trait,
    benchmark::{CallHandle, CallTimes, Reply},
    failure,
};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, mpsc},
    task::JoinHandle,
};

use crate::benchmark::{
    host::{Host, of_api, unless_stopped},
    servers::room,
};

/// Enough for one call per node in the largest clusters.
const MAX_CALLS: usize = 20_000;
const MAX_IN_FLIGHT: usize = 64;
/// Memory limit for replies that the benchmark has not read yet. Further calls wait for capacity.
const MAX_WAITING_KIB: usize = 256 << 10;
/// Each open call keeps its path or command in host memory.
const MAX_REQUEST_BYTES: usize = 8 << 10;
const LEAST_PAUSE_MS: u64 = 100;

/// The limits that all calls of a run share.
pub(in crate::benchmark) struct Calls {
    open: Arc<Semaphore>,
    in_flight: Arc<Semaphore>,
    waiting_kib: Arc<Semaphore>,
}

impl Default for Calls {
    fn default() -> Self {
        Self {
            open: Arc::new(Semaphore::new(MAX_CALLS)),
            in_flight: Arc::new(Semaphore::new(MAX_IN_FLIGHT)),
            waiting_kib: Arc::new(Semaphore::new(MAX_WAITING_KIB)),
        }
    }
}

/// A reply and the permit for its memory.
type Waiting = (Result<Reply, Failure>, OwnedSemaphorePermit);

struct Call {
    session: Arc<Session>,
    replies: mpsc::UnboundedReceiver<Waiting>,
    calling: JoinHandle<Option<()>>,
    _room: OwnedSemaphorePermit,
}

pub(super) fn start(
    host: &Host,
    request: RawRequest,
    times: CallTimes,
) -> Result<Box<dyn CallHandle>, Failure> {
    if bytes(&request) > MAX_REQUEST_BYTES {
        let message =
            format!("the path or command of a call exceeds the limit of {MAX_REQUEST_BYTES} bytes");
        return Err(failure("invalid", message));
    }
    host.session.decide_raw(&request).map_err(of_api)?;
    if (1..LEAST_PAUSE_MS).contains(&times.every_ms) {
        let message =
            format!("the interval of a repeated call must be at least {LEAST_PAUSE_MS} ms");
        return Err(failure("invalid", message));
    }
    let room = room(&host.calls.open, MAX_CALLS, "calls")?;
    let (sender, replies) = mpsc::unbounded_channel();
    let session = Arc::clone(&host.session);
    let in_flight = Arc::clone(&host.calls.in_flight);
    let waiting_kib = Arc::clone(&host.calls.waiting_kib);
    let calling = tokio::spawn(async move {
        let mut pause = Duration::from_millis(times.after_ms);
        loop {
            tokio::time::sleep(pause).await;
            let _place = in_flight.acquire().await.ok()?;
            let begin = Instant::now();
            let body = session.send_raw(&request).await.map_err(of_api);
            let reply = body.map(|body| Reply {
                begin_ns: session.ns_at(begin),
                end_ns: session.ns_at(Instant::now()),
                body: body.into(),
            });
            let kib = reply.as_ref().map_or(0, |reply| reply.body.len() >> 10) + 1;
            let room = Arc::clone(&waiting_kib).acquire_many_owned(u32::try_from(kib).ok()?);
            sender.send((reply, room.await.ok()?)).ok()?;
            if times.every_ms == 0 {
                return None;
            }
            pause = Duration::from_millis(times.every_ms).saturating_sub(begin.elapsed());
        }
    });
    Ok(Box::new(Call {
        session: Arc::clone(&host.session),
        replies,
        calling,
        _room: room,
    }))
}

fn bytes(request: &RawRequest) -> usize {
    match request {
        RawRequest::Get(path) => path.len(),
        RawRequest::Exec(command) => {
            let names = [&command.namespace, &command.pod, &command.container];
            let texts = names.into_iter().chain(&command.words);
            texts.map(|text| size_of::<String>() + text.len()).sum()
        }
    }
}

#[async_trait]
impl CallHandle for Call {
    async fn next(&mut self, timeout_ms: u64) -> Result<Option<Reply>, Failure> {
        let replies = &mut self.replies;
        let next = async {
            // Even a timeout of 0 takes one timer tick, which adds up over thousands of calls.
            if timeout_ms == 0 && replies.is_empty() && !replies.is_closed() {
                return Ok(None);
            }
            match tokio::time::timeout(Duration::from_millis(timeout_ms), replies.recv()).await {
                Ok(Some((reply, _))) => reply.map(Some),
                Ok(None) => Err(failure(
                    "closed",
                    "the call is not repeated, and its reply was already read",
                )),
                Err(_) => Ok(None),
            }
        };
        unless_stopped(self.session.stop(), next).await
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        self.calling.abort();
    }
}
