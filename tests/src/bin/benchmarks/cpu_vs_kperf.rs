//! CPU time per request, compared with kperf (Go) on the same profile against a real API server.

use std::{fs, path::Path, process::Command};

use anyhow::{Context as _, bail};
use kperf_control_plane::{Client, ControlPlane, Options};
use serde_json::json;

use crate::process_measurement::{print_costs, run, run_interleaved};

pub(crate) struct Case {
    pub(crate) name: &'static str,
    request: &'static str,
    rate: u32,
    requests: u64,
}

pub(crate) const CASES: [Case; 3] = [
    Case {
        name: "small gets",
        request: "staleGet: {version: v1, resource: configmaps, namespace: measured, name: cm-0}",
        rate: 0,
        requests: 20_000,
    },
    Case {
        name: "small gets, 500/s",
        request: "staleGet: {version: v1, resource: configmaps, namespace: measured, name: cm-0}",
        rate: 500,
        requests: 5000,
    },
    Case {
        name: "lists of 3.4 MB",
        request: "staleList: {version: v1, resource: configmaps, namespace: measured}",
        rate: 0,
        requests: 200,
    },
];
/// The number of ConfigMaps in the large list, and the size of each in bytes.
const OBJECTS: (u32, usize) = (1000, 3200);

impl Case {
    /// Writes the profile to `dir` and returns the command that runs it. kperf and kperf-host accept the same
    /// arguments.
    pub(crate) fn command(
        &self,
        program: &Path,
        control_plane: &ControlPlane,
        dir: &Path,
    ) -> anyhow::Result<Vec<String>> {
        let Self {
            rate,
            requests,
            request,
            ..
        } = self;
        let profile = dir.join("profile.yaml");
        fs::write(
            &profile,
            format!(
                "version: 1\ndescription: compared\nspecs:\n- {{rate: {rate}, total: {requests}, conns: 10, client: 10, \
                 contentType: json, requests: [{{shares: 1, {request}}}]}}\n"
            ),
        )?;
        Ok(vec![
            program.display().to_string(),
            "runner".to_owned(),
            "run".to_owned(),
            format!("--config={}", profile.display()),
            format!("--kubeconfig={}", control_plane.kubeconfig().display()),
            format!("--result={}", dir.join("result.json").display()),
        ])
    }
}

/// Starts an API server with the objects that the cases request, and warms the plugin cache of every build.
pub(crate) fn start_api_server(builds: &[(&str, &Path)]) -> anyhow::Result<ControlPlane> {
    let control_plane = ControlPlane::start(Options::api_server())?;
    create_objects(control_plane.client()?)?;
    let dir = tempfile::tempdir()?;
    for (_, program) in builds {
        for case in CASES {
            let warmup = Case {
                requests: 1,
                ..case
            };
            run(&warmup.command(program, &control_plane, dir.path())?)?;
        }
    }
    Ok(control_plane)
}

pub(crate) fn kperf(
    builds: &[(&str, &Path)],
    go_kperf: &Path,
    rounds: usize,
) -> anyhow::Result<()> {
    let version = Command::new("go")
        .args(["version", "-m"])
        .arg(go_kperf)
        .output()
        .context("cannot run `go`, which is required to read the version of kperf")?;
    let version = String::from_utf8_lossy(&version.stdout).into_owned();
    let version = version
        .lines()
        .find(|line| line.contains("\tmod\t") || line.contains("vcs.revision"));
    println!("kperf: {}", version.unwrap_or("unknown version").trim());

    let control_plane = start_api_server(builds)?;
    let dir = tempfile::tempdir()?;
    println!(
        "kube-apiserver, clients interleaved on core 1, {rounds} rounds, median CPU time (user + system)"
    );
    for case in &CASES {
        let mut clients = Vec::new();
        for (name, program) in [("kperf", go_kperf)].iter().chain(builds) {
            clients.push((*name, case.command(program, &control_plane, dir.path())?));
        }
        let runs = run_interleaved(&clients, rounds)?;
        print_costs(case.name, &clients, &runs, case.requests);
    }
    Ok(())
}

fn create_objects(client: &Client) -> anyhow::Result<()> {
    let create = |path: &str, object: serde_json::Value| -> anyhow::Result<()> {
        let response = client.post(path, &object)?;
        if response.status != 201 {
            bail!("{path}: {} {}", response.status, response.text);
        }
        Ok(())
    };
    create(
        "/api/v1/namespaces",
        json!({"metadata": {"name": "measured"}}),
    )?;
    let (objects, bytes) = OBJECTS;
    for i in 0..objects {
        // About as compressible as real manifests.
        let text: String = (0..)
            .map(|line| format!("key-{line}: value-{}\n", line * i))
            .take(bytes / 20)
            .collect();
        let data = if i == 0 {
            json!({"a": "b"})
        } else {
            json!({"text": text})
        };
        create(
            "/api/v1/namespaces/measured/configmaps",
            json!({"metadata": {"name": format!("cm-{i}")}, "data": data}),
        )?;
    }
    Ok(())
}
