//! Deletes the objects that cases create, and reports leftovers.
//!
//! Guards call this module when they are dropped, so cleanup runs however a case ends. `Drop` cannot return errors, so
//! they are recorded here.

use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    thread,
    time::{Duration, Instant},
};

use serde_json::json;

use crate::api_client::{Api, items};

/// How long to wait for all deleted objects to disappear.
const DELETION_TIMEOUT: Duration = Duration::from_secs(120);

/// Records deleted objects and failed deletions.
#[derive(Default)]
pub(crate) struct CleanupLog(Mutex<Entries>);

#[derive(Default)]
struct Entries {
    deleted: Vec<String>,
    failures: Vec<String>,
}

impl CleanupLog {
    fn entries(&self) -> MutexGuard<'_, Entries> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn record_deletion(&self, path: &str) {
        self.entries().deleted.push(path.to_owned());
    }

    fn record_failure(&self, message: impl Into<String>) {
        self.entries().failures.push(message.into());
    }
}

impl Api {
    /// Deletes an object that may take time to terminate, such as a namespace.
    pub(crate) fn remove(&self, path: &str) {
        match self.delete(path).send() {
            Ok(response) => match response.status {
                // A namespace that is already terminating returns 409.
                200 | 202 | 409 => self.cleanup_log().record_deletion(path),
                404 => {}
                _ => {
                    let error = response.mismatch("the deletion to succeed", response.status);
                    self.cleanup_log().record_failure(format!("{error:#}"));
                }
            },
            Err(error) => self
                .cleanup_log()
                .record_failure(format!("{path}: {error:#}")),
        }
    }

    /// Removes an object's finalizers and deletes it with a grace period of zero, so that it does not wait for its
    /// node.
    pub(crate) fn force_delete(&self, path: &str) {
        let clear_finalizers = json!({"metadata": {"finalizers": null}});
        let requests = [
            self.patch("merge", path, &clear_finalizers),
            self.delete(path).query("gracePeriodSeconds", "0"),
        ];
        for request in requests {
            match request.send() {
                Ok(response) if matches!(response.status, 200 | 202 | 404) => {}
                Ok(response) => {
                    let error =
                        response.mismatch("the forced deletion to succeed", response.status);
                    self.cleanup_log().record_failure(format!("{error:#}"));
                }
                Err(error) => self
                    .cleanup_log()
                    .record_failure(format!("{path}: {error:#}")),
            }
        }
    }

    /// Describes the objects that could not be deleted and, if controllers are running, those that did not disappear in
    /// time.
    pub(crate) fn take_leftovers(&self) -> Vec<String> {
        let Entries {
            deleted,
            mut failures,
        } = std::mem::take(&mut *self.cleanup_log().entries());
        if self.has_controllers() {
            let deadline = Instant::now() + DELETION_TIMEOUT;
            failures.extend(
                deleted
                    .iter()
                    .filter_map(|path| self.wait_for_deletion(path, deadline)),
            );
        }
        failures
    }

    /// Waits until an object is gone. On timeout, returns the reason why it still exists.
    fn wait_for_deletion(&self, path: &str, deadline: Instant) -> Option<String> {
        loop {
            let result = self.get(path).send();
            if result.as_ref().is_ok_and(|response| response.status == 404) {
                return None;
            }
            if Instant::now() >= deadline {
                let reason = match result {
                    // The conditions of a namespace explain what blocks its deletion.
                    Ok(response) => items(response.at("/status/conditions"))
                        .filter(|condition| condition["status"] == "True")
                        .filter_map(|condition| condition["message"].as_str())
                        .collect::<Vec<_>>()
                        .join("; "),
                    Err(error) => format!("{error:#}"),
                };
                return Some(format!("{path} still exists: {reason}"));
            }
            thread::sleep(Duration::from_millis(100));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{api_client::configmap, case_runner::start_simulator};

    fn failing_case(api: &Api, created_path: &mut String) -> anyhow::Result<()> {
        let ns = api.namespace("fails")?;
        let _guard = ns.force_delete_on_drop("configmaps/a");
        *created_path = ns.core("configmaps/a");
        let mut object = configmap("a", json!({}));
        object["metadata"]["finalizers"] = json!(["example.com/hold"]);
        api.post(ns.core("configmaps"), &object)
            .expect_status(201)?;
        api.delete(ns.core("configmaps/a")).expect_status(200)?;
        // The finalizer blocks the deletion.
        api.get(ns.core("configmaps/a")).expect_status(200)?;
        api.get(ns.core("configmaps/b")).expect_status(200)?;
        Ok(())
    }

    #[test]
    fn cleans_up_objects_of_failed_case() {
        let api = start_simulator().unwrap();
        let mut created_path = String::new();
        let error = failing_case(&api, &mut created_path)
            .unwrap_err()
            .to_string();
        assert!(error.contains("configmaps/b"), "{error}");
        assert_eq!(api.get(created_path).send().unwrap().status, 404);
        assert_eq!(api.take_leftovers(), [""; 0]);
    }

    #[test]
    fn reports_failed_deletion_as_leftover() {
        let api = start_simulator().unwrap();
        // The path is not a valid URI, so the request fails.
        api.remove("/a b");
        let leftovers = api.take_leftovers();
        assert_eq!(leftovers.len(), 1, "{leftovers:?}");
        assert!(leftovers[0].starts_with("/a b: "), "{leftovers:?}");
        assert_eq!(api.take_leftovers(), [""; 0]);
    }

    #[test]
    fn reports_object_that_still_exists_at_deadline() {
        let api = start_simulator().unwrap();
        let reason = api.wait_for_deletion("/api/v1/namespaces/default", Instant::now());
        assert!(reason.unwrap().contains("still exists"));
        let reason = api.wait_for_deletion("/api/v1/namespaces/none", Instant::now());
        assert_eq!(reason, None);
    }
}
