//! A real API server with the objects of the cases, against which a tool runs.

use std::{
    panic::resume_unwind,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context as _, ensure};
use kperf_control_plane::{Client, ControlPlane, Options};
use serde_json::{Value, json};

use super::{
    cases::{Case, Workload},
    server_counters::{Counters, Work},
    tool::Tool,
};
use crate::process_measurement::run;

/// The number of ConfigMaps in the large list, and the lines of text in each.
const LISTED_OBJECTS: u32 = 1000;
const LINES_PER_OBJECT: u32 = 160;
const UPDATE_INTERVAL: Duration = Duration::from_millis(100);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const POLL_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) struct ApiServer(ControlPlane);

pub(crate) struct Measurement {
    pub(super) cpu_seconds: f64,
    pub(super) work: Work,
}

impl ApiServer {
    pub(crate) fn start() -> anyhow::Result<Self> {
        let control_plane = ControlPlane::start(Options::api_server().dedicated())?;
        create_objects(control_plane.client()?)?;
        Ok(Self(control_plane))
    }

    /// Runs a case once. `wrapper` precedes the tool's command line.
    pub(crate) fn run(
        &self,
        tool: Tool<'_>,
        case: Case,
        wrapper: &[String],
    ) -> anyhow::Result<Measurement> {
        let (client, dir) = (self.0.client()?, tempfile::tempdir()?);
        let command = [wrapper, &tool.command(case, &self.0, dir.path())?].concat();
        let before = Counters::scrape(client)?;
        let other_watches = before.open_watches();
        let usage = thread::scope(|scope| {
            let writer = scope.spawn(|| send_updates(client, case, other_watches));
            let usage = run(&command)?;
            writer.join().unwrap_or_else(|panic| resume_unwind(panic))?;
            anyhow::Ok(usage)
        })?;
        // The server counts a watch when it ends.
        let after = wait_for_watches(client, |open| open <= other_watches)
            .context("watches remained open")?;
        Ok(Measurement {
            cpu_seconds: usage.cpu_seconds(),
            work: Work::between(&before, &after, case)?,
        })
    }
}

/// Updates the watched object once all watches of the case are open.
fn send_updates(client: &Client, case: Case, other_watches: f64) -> anyhow::Result<()> {
    let Workload::Watches {
        updates: updates @ 1..,
        ..
    } = case.workload
    else {
        return Ok(());
    };
    wait_for_watches(client, |open| open >= other_watches + case.total as f64)
        .context("the watches were never all open")?;
    let started = Instant::now();
    for update in 0..updates {
        thread::sleep((UPDATE_INTERVAL * update).saturating_sub(started.elapsed()));
        let patch = json!({"data": {"a": update.to_string()}});
        client
            .merge_patch("/api/v1/namespaces/watched/configmaps/cm-0", &patch)?
            .error_for_status()?;
    }
    Ok(())
}

/// Returns the first scrape whose number of open watches meets the condition.
fn wait_for_watches(client: &Client, condition: impl Fn(f64) -> bool) -> anyhow::Result<Counters> {
    let started = Instant::now();
    loop {
        let counters = Counters::scrape(client)?;
        if condition(counters.open_watches()) {
            return Ok(counters);
        }
        ensure!(started.elapsed() < POLL_TIMEOUT, "timed out");
        thread::sleep(POLL_INTERVAL);
    }
}

fn create_objects(client: &Client) -> anyhow::Result<()> {
    for name in ["measured", "watched", "written"] {
        let namespace = json!({"metadata": {"name": name}});
        client
            .post("/api/v1/namespaces", &namespace)?
            .error_for_status()?;
    }
    let create = |namespace: &str, index: u32, data: Value| {
        let path = format!("/api/v1/namespaces/{namespace}/configmaps");
        let object = json!({"metadata": {"name": format!("cm-{index}")}, "data": data});
        client.post(&path, &object)?.error_for_status()
    };
    create("watched", 0, json!({"a": "b"}))?;
    create("measured", 0, json!({"a": "b"}))?;
    for index in 1..LISTED_OBJECTS {
        // About as compressible as real manifests.
        let text: String = (0..LINES_PER_OBJECT)
            .map(|line| format!("key-{line}: value-{}\n", line * index))
            .collect();
        create("measured", index, json!({"text": text}))?;
    }
    Ok(())
}
