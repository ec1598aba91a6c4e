//! Bounds the memory that callers of a run's webhooks can occupy with request and response bodies.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use http::StatusCode;
use http_body_util::BodyExt as _;
use hyper::body::Body;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// An API server converts a whole list in one call.
pub(super) const MAX_BODY_BYTES: usize = 64 << 20;
const MAX_TOTAL_BYTES: usize = 4 * MAX_BODY_BYTES;
/// The maximum timeout of an admission webhook. A stalled caller must not keep its share of the budget.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// One permit per byte. Clones share the budget.
#[derive(Clone)]
pub(super) struct BodyBudget(Arc<Semaphore>);

/// Returns its bytes to the budget when it is dropped.
struct BudgetedBody {
    bytes: Vec<u8>,
    permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for BudgetedBody {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Default for BodyBudget {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(MAX_TOTAL_BYTES)))
    }
}

impl BodyBudget {
    /// Reads a request body, which counts against the budget until it is dropped.
    pub(super) async fn read(
        &self,
        mut body: impl Body<Data = Bytes> + Unpin,
    ) -> Result<Bytes, StatusCode> {
        let read = async {
            let mut buffer = BudgetedBody {
                bytes: Vec::new(),
                permit: self.reserve(0)?,
            };
            while let Some(frame) = body.frame().await {
                let frame = frame.map_err(|_| StatusCode::BAD_REQUEST)?;
                let data = frame.into_data().unwrap_or_default();
                if buffer.bytes.len() + data.len() > MAX_BODY_BYTES {
                    return Err(StatusCode::PAYLOAD_TOO_LARGE);
                }
                buffer.permit.merge(self.reserve(data.len())?);
                buffer.bytes.extend_from_slice(&data);
            }
            Ok(Bytes::from_owner(buffer))
        };
        let result = tokio::time::timeout(READ_TIMEOUT, read).await;
        result.unwrap_or(Err(StatusCode::REQUEST_TIMEOUT))
    }

    /// Counts a response body against the budget until it is dropped.
    pub(super) fn track(&self, bytes: Vec<u8>) -> Result<Bytes, StatusCode> {
        let permit = self.reserve(bytes.len())?;
        Ok(Bytes::from_owner(BudgetedBody { bytes, permit }))
    }

    /// Does not wait: partially read bodies that wait for each other would deadlock.
    fn reserve(&self, bytes: usize) -> Result<OwnedSemaphorePermit, StatusCode> {
        let bytes = u32::try_from(bytes).map_err(|_| StatusCode::PAYLOAD_TOO_LARGE)?;
        let permit = Arc::clone(&self.0).try_acquire_many_owned(bytes);
        permit.map_err(|_| StatusCode::SERVICE_UNAVAILABLE)
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::Full;

    use super::*;

    fn body(bytes: usize) -> Full<Bytes> {
        Full::from(vec![0; bytes])
    }

    #[tokio::test]
    async fn request_and_response_bodies_hold_shared_memory_budget_until_dropped() {
        let budget = BodyBudget(Arc::new(Semaphore::new(100)));
        let request = budget.read(body(60)).await.unwrap();
        let response = budget.clone().track(vec![0; 40]).unwrap();
        let exhausted = Err(StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(budget.read(body(1)).await, exhausted);
        assert_eq!(budget.track(vec![0]), exhausted);
        drop((request, response));
        assert_eq!(budget.read(body(100)).await.unwrap().len(), 100);
    }

    #[tokio::test]
    async fn rejects_an_oversized_body() {
        let result = BodyBudget::default().read(body(MAX_BODY_BYTES + 1)).await;
        assert_eq!(result, Err(StatusCode::PAYLOAD_TOO_LARGE));
    }
}
