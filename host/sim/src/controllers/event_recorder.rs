//! Records the controllers' Events and deletes them after an hour, as a real server does.

use std::{collections::VecDeque, time::Duration};

use serde_json::{Value, json};
use tokio::time::Instant;

use super::Worker;
use crate::{store::Object, timestamps::now_rfc3339, verbs::delete_immediately};

/// Default value of kube-apiserver's `--event-ttl`.
const TIME_TO_LIVE: Duration = Duration::from_secs(3600);
/// Maximum number of Events, so that a long run does not exhaust memory. The oldest are deleted first.
const MAX_EVENTS: usize = 20_000;

/// Events recorded by controllers, oldest first.
#[derive(Debug, Default)]
pub(super) struct EventLog(VecDeque<RecordedEvent>);

#[derive(Debug)]
struct RecordedEvent {
    created_at: Instant,
    namespace: String,
    name: String,
    uid: String,
}

/// The contents of an Event, and the component that reports it.
#[derive(Clone, Copy, Debug)]
pub(super) struct EventDetails<'a> {
    pub(super) component: &'a str,
    pub(super) kind: &'a str,
    pub(super) reason: &'a str,
    pub(super) action: &'a str,
    pub(super) message: &'a str,
}

impl Worker {
    /// Creates an Event for an object.
    pub(super) fn record_event(&mut self, object: &Object, details: EventDetails<'_>) {
        let Some(events) = self.store.resource("", "v1", "events") else {
            return;
        };
        let name = format!("{}.{:016x}", object.name(), self.next_random());
        let now = jiff::Timestamp::now();
        let uid = self.store.uids.generate();
        let value = json!({
            "metadata": {
                "name": name, "namespace": object.namespace(), "uid": uid, "creationTimestamp": now_rfc3339(),
            },
            "involvedObject": {
                "kind": object.value["kind"], "apiVersion": object.value["apiVersion"],
                "namespace": object.namespace(), "name": object.name(), "uid": object.uid(),
                "resourceVersion": object.revision.to_string(),
            },
            "type": details.kind,
            "reason": details.reason,
            "action": details.action,
            "message": details.message,
            "eventTime": micro_time(now),
            "firstTimestamp": null,
            "lastTimestamp": null,
            "reportingComponent": details.component,
            "reportingInstance": format!("{}-sim", details.component),
            "source": {"component": details.component},
        });
        let namespace = object.namespace();
        if self.is_namespace_terminating(namespace)
            || self.store.create(&events, namespace, &name, value).is_err()
        {
            return;
        }
        let now = Instant::now();
        self.events.0.push_back(RecordedEvent {
            created_at: now,
            namespace: object.namespace().to_owned(),
            name,
            uid,
        });
        let log = &mut self.events.0;
        while let Some(old) =
            log.pop_front_if(|old| now.duration_since(old.created_at) > TIME_TO_LIVE)
        {
            delete_immediately(&self.store, &events, &old.namespace, &old.name, &old.uid);
        }
        if log.len() > MAX_EVENTS
            && let Some(old) = log.pop_front()
        {
            delete_immediately(&self.store, &events, &old.namespace, &old.name, &old.uid);
        }
    }
}

/// Formats a time as `metav1.MicroTime`.
fn micro_time(timestamp: jiff::Timestamp) -> Value {
    json!(timestamp.strftime("%Y-%m-%dT%H:%M:%S%.6fZ").to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn event_time_has_microsecond_precision() {
        let timestamp = jiff::Timestamp::new(1_700_000_000, 1_002_000).unwrap();
        assert_eq!(micro_time(timestamp), "2023-11-14T22:13:20.001002Z");
    }
}
