//! Background calls, made once or periodically while the benchmark continues.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use kperf_cluster::{RawRequest, Session};
use kperf_runtime::{
    Failure, async_trait,
    benchmark::{CallHandle, CallTimes, Reply},
    failure,
};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, mpsc},
    task::JoinSet,
};

use super::url_fetch::UrlFetch;
use crate::benchmark::{
    api_server_monitoring::acquire_handle_permit,
    call_failure::{to_plugin_failure, unless_stopped},
    shared::Shared,
};

/// Enough for one call per node in the largest clusters.
const MAX_CALLS: usize = 20_000;
const MAX_IN_FLIGHT: usize = 64;
/// Memory limit for replies that the benchmark has not read yet. Further calls wait for capacity.
const MAX_BUFFERED_KIB: usize = 256 << 10;
/// Each open call keeps its path or command in host memory.
const MAX_REQUEST_BYTES: usize = 8 << 10;
const MIN_INTERVAL_MS: u64 = 100;

/// A reply and the permit for its memory.
type BufferedReply = (Result<Reply, Failure>, OwnedSemaphorePermit);

struct Call {
    session: Arc<Session>,
    replies: mpsc::UnboundedReceiver<BufferedReply>,
    /// Aborts the task when dropped.
    _task: JoinSet<Option<()>>,
    _permit: OwnedSemaphorePermit,
}

pub(super) enum CallRequest {
    ApiServer(RawRequest),
    Url(Box<UrlFetch>),
}

impl CallRequest {
    async fn send(&self, session: &Session) -> Result<Bytes, Failure> {
        match self {
            Self::ApiServer(request) => session.send_raw(request).await.map_err(to_plugin_failure),
            Self::Url(fetch) => fetch.send().await,
        }
    }
}

/// Starts calls within the limits that all calls of a run share.
pub(super) struct BackgroundCalls {
    session: Arc<Session>,
    open: Arc<Semaphore>,
    in_flight: Arc<Semaphore>,
    buffered_kib: Arc<Semaphore>,
}

impl BackgroundCalls {
    pub(super) fn new(shared: &Shared) -> Self {
        Self {
            session: Arc::clone(&shared.session),
            open: Arc::new(Semaphore::new(MAX_CALLS)),
            in_flight: Arc::new(Semaphore::new(MAX_IN_FLIGHT)),
            buffered_kib: Arc::new(Semaphore::new(MAX_BUFFERED_KIB)),
        }
    }

    pub(super) fn start(
        &self,
        request: CallRequest,
        times: CallTimes,
    ) -> Result<Box<dyn CallHandle>, Failure> {
        if let CallRequest::ApiServer(request) = &request {
            self.check_api_request(request)?;
        }
        if (1..MIN_INTERVAL_MS).contains(&times.every_ms) {
            let message =
                format!("the interval of a repeated call must be at least {MIN_INTERVAL_MS} ms");
            return Err(failure("invalid", message));
        }
        let permit = acquire_handle_permit(&self.open, MAX_CALLS, "calls")?;
        let (sender, replies) = mpsc::unbounded_channel();
        let session = Arc::clone(&self.session);
        let in_flight = Arc::clone(&self.in_flight);
        let buffered_kib = Arc::clone(&self.buffered_kib);
        let task = JoinSet::from_iter([async move {
            let mut delay = Duration::from_millis(times.after_ms);
            loop {
                tokio::time::sleep(delay).await;
                let _in_flight_permit = in_flight.acquire().await.ok()?;
                let started = Instant::now();
                let body = request.send(&session).await;
                let reply = body.map(|body| Reply {
                    begin_ns: session.ns_since_start(started),
                    end_ns: session.ns_since_start(Instant::now()),
                    body: body.into(),
                });
                let kib = reply.as_ref().map_or(0, |reply| reply.body.len() >> 10) + 1;
                let buffer_permit =
                    Arc::clone(&buffered_kib).acquire_many_owned(u32::try_from(kib).ok()?);
                sender.send((reply, buffer_permit.await.ok()?)).ok()?;
                if times.every_ms == 0 {
                    return None;
                }
                delay = Duration::from_millis(times.every_ms).saturating_sub(started.elapsed());
            }
        }]);
        Ok(Box::new(Call {
            session: Arc::clone(&self.session),
            replies,
            _task: task,
            _permit: permit,
        }))
    }

    fn check_api_request(&self, request: &RawRequest) -> Result<(), Failure> {
        if request_size(request) > MAX_REQUEST_BYTES {
            let message = format!(
                "the {} exceeds the limit of {} KiB",
                match request {
                    RawRequest::Get(_) => "request path",
                    RawRequest::Exec(_) => "exec command",
                },
                MAX_REQUEST_BYTES >> 10
            );
            return Err(failure("invalid", message));
        }
        self.session
            .authorize_raw(request)
            .map_err(to_plugin_failure)
    }
}

fn request_size(request: &RawRequest) -> usize {
    match request {
        RawRequest::Get(path) => path.len(),
        RawRequest::Exec(command) => {
            let names = [&command.namespace, &command.pod, &command.container];
            let texts = names.into_iter().chain(&command.argv);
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
                    "the response was already read: a call that does not repeat has only one response",
                )),
                Err(_) => Ok(None),
            }
        };
        unless_stopped(self.session.stop(), next).await
    }
}
