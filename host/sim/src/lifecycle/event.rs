//! Records the controllers' Events and deletes them after an hour, as a real server does.

use std::{collections::VecDeque, time::Duration};

use serde_json::{Value, json};
use tokio::time::Instant;

use super::Worker;
use crate::{names::new_uid, store::Object, time::now_rfc3339, verbs::remove_now};

/// Default value of kube-apiserver's `--event-ttl`.
const TIME_TO_LIVE: Duration = Duration::from_secs(3600);
/// Maximum number of Events, so that a long run does not exhaust memory. The oldest are deleted first.
const KEPT: usize = 20_000;

/// Events recorded by controllers, oldest first.
#[derive(Debug, Default)]
pub(super) struct EventLog(VecDeque<Written>);

#[derive(Debug)]
struct Written {
    at: Instant,
    namespace: String,
    name: String,
    uid: String,
}

/// The contents of an Event, and the component that reports it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Report<'a> {
    pub(super) component: &'a str,
    pub(super) kind: &'a str,
    pub(super) reason: &'a str,
    pub(super) action: &'a str,
    pub(super) message: &'a str,
}

impl Worker {
    /// Creates an Event for an object.
    pub(super) fn report(&mut self, about: &Object, details: Report<'_>) {
        let Some(events) = self.store.resource("", "v1", "events") else {
            return;
        };
        let name = format!("{}.{:016x}", about.name(), self.random());
        let now = jiff::Timestamp::now();
        let uid = new_uid();
        let value = json!({
            "metadata": {
                "name": name, "namespace": about.namespace(), "uid": uid, "creationTimestamp": now_rfc3339(),
            },
            "involvedObject": {
                "kind": about.value["kind"], "apiVersion": about.value["apiVersion"],
                "namespace": about.namespace(), "name": about.name(), "uid": about.uid(),
                "resourceVersion": about.revision.to_string(),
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
        let namespace = about.namespace();
        if self.is_leaving_namespace(namespace)
            || self.store.create(&events, namespace, &name, value).is_err()
        {
            return;
        }
        let now = Instant::now();
        self.events.0.push_back(Written {
            at: now,
            namespace: about.namespace().to_owned(),
            name,
            uid,
        });
        let log = &mut self.events.0;
        while let Some(old) = log.pop_front_if(|old| now.duration_since(old.at) > TIME_TO_LIVE) {
            remove_now(&self.store, &events, &old.namespace, &old.name, &old.uid);
        }
        if log.len() > KEPT
            && let Some(old) = log.pop_front()
        {
            remove_now(&self.store, &events, &old.namespace, &old.name, &old.uid);
        }
    }
}

/// Formats a time as `metav1.MicroTime`.
fn micro_time(at: jiff::Timestamp) -> Value {
    json!(at.strftime("%Y-%m-%dT%H:%M:%S%.6fZ").to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn event_times_have_six_digits() {
        let at = jiff::Timestamp::new(1_700_000_000, 1_002_000).unwrap();
        assert_eq!(micro_time(at), "2023-11-14T22:13:20.001002Z");
    }
}
