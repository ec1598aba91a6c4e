//! The orchestrator's gRPC service. It turns the messages of all workers into events, which a single loop handles in
//! order.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use tokio::{
    sync::{mpsc, oneshot},
    time::timeout,
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use crate::{
    proto::{self, Order, orchestrator_server::Orchestrator, report::Report},
    task_order::WorkerInfo,
};

/// How long a new worker has to send its registration.
const REGISTRATION_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of orders queued for a slow worker. Only a few are ever needed.
const ORDER_QUEUE_CAPACITY: usize = 16;

/// Sends orders to a worker. The worker's stream ends when this is dropped.
pub(crate) type OrderSender = mpsc::Sender<Result<Order, Status>>;

/// An event from a worker.
#[derive(Debug)]
pub(crate) enum Event {
    JoinRequested(JoinRequest),
    Report {
        connection: u64,
        report: Report,
    },
    /// The worker's stream was closed.
    Disconnected {
        connection: u64,
    },
}

/// A worker's request to join the run.
#[derive(Debug)]
pub(crate) struct JoinRequest {
    pub(crate) connection: u64,
    pub(crate) info: WorkerInfo,
    pub(crate) orders: OrderSender,
    pub(crate) reply: oneshot::Sender<Result<(), Status>>,
}

#[derive(Debug)]
pub(crate) struct Service {
    events: mpsc::UnboundedSender<Event>,
    next_connection_id: AtomicU64,
}

impl Service {
    pub(crate) fn new(events: mpsc::UnboundedSender<Event>) -> Self {
        Self {
            events,
            next_connection_id: AtomicU64::new(1),
        }
    }
}

/// Reports a worker's disconnection when dropped, so that it is reported however the stream ends.
struct DisconnectGuard {
    connection: u64,
    events: mpsc::UnboundedSender<Event>,
}

impl Drop for DisconnectGuard {
    fn drop(&mut self) {
        // Sending fails only after the run has ended.
        let _ = self.events.send(Event::Disconnected {
            connection: self.connection,
        });
    }
}

#[tonic::async_trait]
impl Orchestrator for Service {
    type WorkStream = ReceiverStream<Result<Order, Status>>;

    async fn work(
        &self,
        request: Request<Streaming<proto::Report>>,
    ) -> Result<Response<Self::WorkStream>, Status> {
        let run_ended = || Status::unavailable("the run has ended");
        let mut reports = request.into_inner();
        let first = timeout(REGISTRATION_TIMEOUT, reports.message())
            .await
            .map_err(|_| {
                Status::deadline_exceeded("timed out waiting for the worker's registration")
            })??;
        let Some(Report::Registration(registration)) = first.and_then(|first| first.report) else {
            return Err(Status::invalid_argument(
                "the worker's first message is not a registration",
            ));
        };
        let info = WorkerInfo::try_from(registration).map_err(Status::invalid_argument)?;
        let guard = DisconnectGuard {
            connection: self.next_connection_id.fetch_add(1, Ordering::Relaxed),
            events: self.events.clone(),
        };
        let (orders, order_receiver) = mpsc::channel(ORDER_QUEUE_CAPACITY);
        let (reply, reply_receiver) = oneshot::channel();
        self.events
            .send(Event::JoinRequested(JoinRequest {
                connection: guard.connection,
                info,
                orders,
                reply,
            }))
            .map_err(|_| run_ended())?;
        reply_receiver.await.map_err(|_| run_ended())??;
        tokio::spawn(async move {
            // An error means that the worker has disconnected, just like the end of the stream.
            while let Ok(Some(report)) = reports.message().await {
                let Some(report) = report.report else {
                    continue;
                };
                let event = Event::Report {
                    connection: guard.connection,
                    report,
                };
                if guard.events.send(event).is_err() {
                    return;
                }
            }
        });
        Ok(Response::new(ReceiverStream::new(order_receiver)))
    }
}
