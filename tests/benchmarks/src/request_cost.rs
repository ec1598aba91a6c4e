//! CPU time per request of the profile entries `request` and `steps`, relative to `staleGet`.

use std::{fs, path::Path};

use crate::{
    nginx_server::Server,
    paired_ratio::PairedRatio,
    process_measurement::{Usage, median, run, run_interleaved},
};

/// A profile entry that requests the server's small object.
pub(crate) struct Entry {
    name: &'static str,
    yaml: &'static str,
    requests_per_iteration: u64,
    /// The maximum CPU time per request, relative to `staleGet`.
    budget: f64,
}

const STALE_GET: Entry = Entry {
    name: "staleGet",
    yaml: "{shares: 1, staleGet: {version: v1, resource: configmaps, namespace: bench, name: small}}",
    requests_per_iteration: 1,
    budget: 1.0,
};
const CONSTANT_REQUEST: Entry = Entry {
    name: "request, constant",
    yaml: r#"{request: {method: GET, path: "/api/v1/namespaces/bench/configmaps/small?resourceVersion=0&timeout=1m0s"}}"#,
    requests_per_iteration: 1,
    budget: 1.2,
};
const VARIABLE_REQUEST: Entry = Entry {
    name: "request, variable",
    yaml: r#"{request: {method: GET, path: "/api/v1/namespaces/bench/configmaps/small-$random(1000)?resourceVersion=0&timeout=1m0s"}}"#,
    requests_per_iteration: 1,
    budget: 1.2,
};
pub(crate) const WORKFLOW: Entry = Entry {
    name: "step",
    yaml: r#"{name: workflow, steps: [
      {name: first, method: GET, path: "/api/v1/namespaces/bench/configmaps/small?resourceVersion=0&timeout=1m0s", capture: {name: /metadata/name}},
      {name: second, method: GET, path: "/api/v1/namespaces/bench/configmaps/$name?resourceVersion=0&timeout=1m0s"}]}"#,
    requests_per_iteration: 2,
    budget: 2.0,
};

impl Entry {
    /// Returns the command for a closed loop on 10 connections. `stop_condition` is the YAML entry that ends the load.
    pub(crate) fn command(
        &self,
        kperf: &Path,
        server: &Server,
        clients: u64,
        stop_condition: &str,
    ) -> anyhow::Result<Vec<String>> {
        let Self { name, yaml, .. } = self;
        let profile = server.dir.path().join(format!("{name}.yaml"));
        fs::write(
            &profile,
            format!(
                "version: 1\nspecs:\n- {stop_condition}\n  conns: 10\n  client: {clients}\n  requests:\n  - {yaml}\n"
            ),
        )?;
        Ok(vec![
            kperf.display().to_string(),
            "run".to_owned(),
            profile.display().to_string(),
            "--plain".to_owned(),
            "--shards=1".to_owned(),
            format!("--server={}", server.url()),
            "--insecure-skip-tls-verify".to_owned(),
        ])
    }
}

pub(crate) fn request_cost(
    kperf: &Path,
    server: &Server,
    requests: u64,
    rounds: usize,
) -> anyhow::Result<()> {
    let entries = [STALE_GET, CONSTANT_REQUEST, VARIABLE_REQUEST, WORKFLOW];
    // Warm up: the first run compiles the plugin.
    for entry in &entries {
        run(&entry.command(kperf, server, 10, "total: 10")?)?;
    }
    println!("CPU time of profile entries, {rounds} rounds, with 95% confidence intervals");
    for streams in [10, 1] {
        // With one stream per connection, a request takes twice as long.
        let requests = if streams == 1 { requests / 2 } else { requests };
        let mut clients = Vec::new();
        for entry in &entries {
            let total = format!("total: {}", requests / entry.requests_per_iteration);
            let command = entry.command(kperf, server, 10 * streams, &total)?;
            clients.push((entry.name, command));
        }
        let runs = run_interleaved(&clients, rounds)?;
        let baseline = runs.first().map_or(&[][..], Vec::as_slice);
        println!(
            "{:<24} {:>10} {:>20} {:>8}",
            format!("small, 10 x {streams}"),
            "us/request",
            "ratio to staleGet",
            "budget"
        );
        for (entry, runs) in entries.iter().zip(&runs) {
            println!(
                "  {:<22} {:>10.2} {:>20} {:>8.1}",
                entry.name,
                median(runs.iter().map(Usage::cpu_seconds).collect()) * 1e6 / requests as f64,
                PairedRatio::new(runs, baseline, Usage::cpu_seconds),
                entry.budget
            );
        }
    }
    Ok(())
}
