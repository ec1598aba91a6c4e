//! Lists and watches all pods of the cluster.

use std::{
    io::{BufRead as _, BufReader},
    sync::{Arc, atomic::Ordering, mpsc::Sender},
    thread,
    time::Duration,
};

use anyhow::bail;
use serde_json::Value;

use crate::{kube_api, kubelet::Shared};

/// The timeout of each watch request. It also bounds how long the watch thread can outlive the kubelet.
const WATCH_SECONDS: u64 = 2;

/// An event for the dispatcher.
#[derive(Debug)]
pub(crate) enum Event {
    /// The complete list of pods. Any pod that is not listed has been deleted.
    Listed(Vec<Value>),
    Changed(Value),
    Deleted(Value),
    /// Not a watch event: the test requests a crash of the pod with this namespace and name.
    Crash((String, String)),
}

/// Sends pod events until the kubelet stops.
pub(crate) fn watch_pods(shared: &Arc<Shared>, events: &Sender<Event>) {
    while !shared.is_stopped() {
        // Relist after any error, such as an unreachable server or an expired resourceVersion.
        if let Err(error) = list_and_watch(shared, events) {
            if shared.is_stopped() {
                return;
            }
            eprintln!("kubelet: cannot watch pods: {error:#}");
            thread::sleep(Duration::from_millis(300));
        }
    }
}

fn list_and_watch(shared: &Shared, events: &Sender<Event>) -> anyhow::Result<()> {
    let pods = shared
        .client
        .get("/api/v1/pods")?
        .error_for_status()?
        .json();
    let mut revision = kube_api::text(&pods["metadata"]["resourceVersion"]).to_owned();
    events.send(Event::Listed(kube_api::list(&pods["items"]).to_vec()))?;
    while !shared.stop.load(Ordering::Relaxed) {
        let path = format!(
            "/api/v1/pods?watch=true&allowWatchBookmarks=true&timeoutSeconds={WATCH_SECONDS}&resourceVersion={revision}"
        );
        let timeout = Duration::from_secs(WATCH_SECONDS + 10);
        let response = shared.client.open("GET", &path, &[], None, timeout)?;
        if response.status != 200 {
            bail!("the watch request failed with HTTP {}", response.status);
        }
        for line in BufReader::new(response.body).lines() {
            let mut event: Value = serde_json::from_str(&line?)?;
            let object = event["object"].take();
            let kind = kube_api::text(&event["type"]);
            if kind == "ERROR" {
                bail!("{object}");
            }
            revision = kube_api::text(&object["metadata"]["resourceVersion"]).to_owned();
            match kind {
                "ADDED" | "MODIFIED" => events.send(Event::Changed(object))?,
                "DELETED" => events.send(Event::Deleted(object))?,
                _ => {}
            }
        }
    }
    Ok(())
}
