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

use crate::api::{Api, items};

/// How long to wait for all deleted objects to disappear.
const PATIENCE: Duration = Duration::from_secs(120);

/// Records deleted objects and failed deletions.
#[derive(Default)]
pub(crate) struct CleanUp(Mutex<Noted>);

#[derive(Default)]
struct Noted {
    deleted: Vec<String>,
    failures: Vec<String>,
}

impl CleanUp {
    fn noted(&self) -> MutexGuard<'_, Noted> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn deleted(&self, path: &str) {
        self.noted().deleted.push(path.to_owned());
    }

    fn failed(&self, what: impl Into<String>) {
        self.noted().failures.push(what.into());
    }
}

impl Api {
    /// Deletes an object that may take time to terminate, such as a namespace.
    pub(crate) fn remove(&self, path: &str) {
        match self.delete(path).send() {
            Ok(reply) => match reply.status {
                // A namespace that is already terminating returns 409.
                200 | 202 | 409 => self.clean_up().deleted(path),
                404 => {}
                _ => {
                    let error = reply.differs("the deletion to succeed", reply.status);
                    self.clean_up().failed(format!("{error:#}"));
                }
            },
            Err(error) => self.clean_up().failed(format!("{path}: {error:#}")),
        }
    }

    /// Removes an object's finalizers and deletes it with a grace period of zero, so that it does not wait for its
    /// node.
    pub(crate) fn remove_now(&self, path: &str) {
        let unheld = json!({"metadata": {"finalizers": null}});
        let calls = [
            self.patch("merge", path, &unheld),
            self.delete(path).query("gracePeriodSeconds", "0"),
        ];
        for call in calls {
            match call.send() {
                Ok(reply) if matches!(reply.status, 200 | 202 | 404) => {}
                Ok(reply) => {
                    let error = reply.differs("the forced deletion to succeed", reply.status);
                    self.clean_up().failed(format!("{error:#}"));
                }
                Err(error) => self.clean_up().failed(format!("{path}: {error:#}")),
            }
        }
    }

    /// Describes the objects that could not be deleted and, if controllers are running, those that did not disappear in
    /// time.
    pub(crate) fn left_behind(&self) -> Vec<String> {
        let Noted {
            deleted,
            mut failures,
        } = std::mem::take(&mut *self.clean_up().noted());
        if self.is_controlled() {
            let end = Instant::now() + PATIENCE;
            failures.extend(deleted.iter().filter_map(|path| self.remains(path, end)));
        }
        failures
    }

    /// Waits until an object is gone. On timeout, returns the reason why it still exists.
    fn remains(&self, path: &str, end: Instant) -> Option<String> {
        loop {
            let answer = self.get(path).send();
            if answer.as_ref().is_ok_and(|reply| reply.status == 404) {
                return None;
            }
            if Instant::now() >= end {
                let why = match answer {
                    // The conditions of a namespace explain what blocks its deletion.
                    Ok(reply) => items(reply.at("/status/conditions"))
                        .filter(|condition| condition["status"] == "True")
                        .filter_map(|condition| condition["message"].as_str())
                        .collect::<Vec<_>>()
                        .join("; "),
                    Err(error) => format!("{error:#}"),
                };
                return Some(format!("{path} still exists: {why}"));
            }
            thread::sleep(Duration::from_millis(100));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{api::configmap, run::simulator};

    fn fails(api: &Api, made: &mut String) -> anyhow::Result<()> {
        let ns = api.namespace("fails")?;
        let _held = ns.holds("configmaps/a");
        *made = ns.core("configmaps/a");
        let mut held = configmap("a", json!({}));
        held["metadata"]["finalizers"] = json!(["example.com/hold"]);
        api.post(ns.core("configmaps"), &held).ok(201)?;
        api.delete(ns.core("configmaps/a")).ok(200)?;
        // The finalizer blocks the deletion.
        api.get(ns.core("configmaps/a")).ok(200)?;
        api.get(ns.core("configmaps/b")).ok(200)?;
        Ok(())
    }

    #[test]
    fn what_a_failing_case_made_is_removed() {
        let api = simulator().unwrap();
        let mut made = String::new();
        let error = fails(&api, &mut made).unwrap_err().to_string();
        assert!(error.contains("configmaps/b"), "{error}");
        assert_eq!(api.get(made).send().unwrap().status, 404);
        assert_eq!(api.left_behind(), [""; 0]);
    }

    #[test]
    fn what_cannot_be_removed_is_told() {
        let api = simulator().unwrap();
        // The path is not a valid URI, so the request fails.
        api.remove("/a b");
        let told = api.left_behind();
        assert_eq!(told.len(), 1, "{told:?}");
        assert!(told[0].starts_with("/a b: "), "{told:?}");
        assert_eq!(api.left_behind(), [""; 0]);
    }

    #[test]
    fn what_does_not_go_is_told() {
        let api = simulator().unwrap();
        let why = api.remains("/api/v1/namespaces/default", Instant::now());
        assert!(why.unwrap().contains("still exists"));
        let why = api.remains("/api/v1/namespaces/none", Instant::now());
        assert_eq!(why, None);
    }
}
