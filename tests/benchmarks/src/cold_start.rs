//! CPU time of commands with an empty plugin cache, as in a CI job or a new pod.
//!
//! Every run is as short as its input allows, and is measured until it exits, together with its simulator and child
//! processes. Each figure is therefore an upper bound of the CPU time before the first request.

use std::{path::Path, process::Output};

use anyhow::ensure;
use kperf_tests::{Kperf, repo_root};

use crate::process_measurement::{Usage, median};

struct Case {
    name: &'static str,
    /// `examples/` stands for the repository's directory; other files are in [`FILES`].
    arguments: &'static str,
    exit_codes: &'static [i32],
    budget_seconds: f64,
    /// Whether the command has the precompiled plugins of an image.
    is_precompiled: bool,
}

const fn validation(name: &'static str, arguments: &'static str) -> Case {
    Case {
        name,
        arguments,
        exit_codes: &[0],
        budget_seconds: 1.0,
        is_precompiled: false,
    }
}

const fn run(name: &'static str, arguments: &'static str) -> Case {
    Case {
        // Such a short run may be inconclusive.
        exit_codes: &[0, 3],
        budget_seconds: 3.0,
        ..validation(name, arguments)
    }
}

const CASES: [Case; 14] = [
    Case {
        exit_codes: &[2],
        ..validation("validate: faulty profile", "validate faulty.yaml")
    },
    validation(
        "validate: nine kinds",
        "validate examples/profiles/nine-kinds.yaml",
    ),
    validation("validate: request", "validate request.yaml"),
    validation("validate: incident", "validate incident.yaml"),
    validation(
        "validate: kube-burner",
        "validate examples/workloads/kube-burner/density.yml",
    ),
    validation(
        "validate: ClusterLoader2",
        "validate examples/workloads/clusterloader2/config.yaml",
    ),
    run("run: audit log", "run examples/audit-logs/audit.log --sim"),
    run("run: request", "run request.yaml --sim"),
    run(
        "run: nine kinds, HTML",
        "run examples/profiles/nine-kinds.yaml --sim --total 9 --output html=report.html",
    ),
    run("run: incident", "run incident.yaml --sim"),
    run(
        "run: kube-burner",
        "run examples/workloads/kube-burner/density.yml --sim",
    ),
    run(
        "run: ClusterLoader2",
        "run examples/workloads/clusterloader2/config.yaml --sim",
    ),
    run(
        "bench list_configmaps",
        "bench list_configmaps --sim --total 1 --runners 1 --configmap-amount 1",
    ),
    Case {
        budget_seconds: 1.0,
        is_precompiled: true,
        ..run(
            "runner and launcher, image",
            "rg run --local 1 --sim --runnergroup group.yaml",
        )
    },
];

const FILES: [(&str, &str); 4] = [
    ("faulty.yaml", "version: 1\nspecz: []\n"),
    (
        "request.yaml",
        "version: 1\nspecs: [{total: 1, requests: [{request: {method: GET, path: /version}}]}]\n",
    ),
    (
        "incident.yaml",
        "incident: cold start
periods: {before: 8s, during: 8s, after: 8s}
loads:
  - {name: reads, rate: 10, requests: [{shares: 1, quorumGet: {version: v1, resource: nodes, name: node-1}}]}
disruptions:
  - {name: lists, rate: 10, requests: [{shares: 1, staleList: {version: v1, resource: nodes}}]}
",
    ),
    (
        "group.yaml",
        "count: 1
loadProfile:
  version: 1
  specs:
    - total: 2
      requests:
        - {shares: 1, staleList: {version: v1, resource: nodes}}
        - {shares: 1, request: {method: GET, path: /version}}
",
    ),
];

/// Prints the median CPU time of each case and build, and whether the last build is within the budget.
pub(crate) fn cold_start(builds: &[(&str, &Path)], rounds: usize) -> anyhow::Result<()> {
    println!("CPU seconds with an empty plugin cache, process start to exit, median of {rounds}");
    print!("{:<28} {:>6}", "", "budget");
    let mut prepared = Vec::new();
    for (name, binary) in builds {
        print!(" {name:>18}");
        prepared.push(prepare(binary)?);
    }
    println!();
    for case in &CASES {
        let mut samples = vec![Vec::new(); builds.len()];
        for _ in 0..rounds {
            for (kperf, samples) in prepared.iter().zip(&mut samples) {
                samples.push(cpu_seconds(kperf, case)?);
            }
        }
        print!("{:<28} {:>6.0}", case.name, case.budget_seconds);
        let medians: Vec<f64> = samples.into_iter().map(median).collect();
        for seconds in &medians {
            print!(" {seconds:>18.2}");
        }
        let is_over = medians.last() > Some(&case.budget_seconds);
        println!("{}", if is_over { "  over budget" } else { "" });
    }
    Ok(())
}

/// Writes the input files, and precompiles the plugins if the build can.
fn prepare(binary: &Path) -> anyhow::Result<Kperf> {
    let kperf = Kperf::new(std::path::absolute(binary)?);
    for (name, text) in FILES {
        kperf.write(name, text);
    }
    std::os::unix::fs::symlink(repo_root().join("examples"), kperf.path("examples"))?;
    let mut help = kperf.command(&["plugin", "compile", "--help"]);
    if help.output()?.status.success() {
        let mut compile = kperf.command(&["plugin", "compile", "--output", "precompiled"]);
        check("plugin compile", &compile.output()?, &[0])?;
    }
    Ok(kperf)
}

fn cpu_seconds(kperf: &Kperf, case: &Case) -> anyhow::Result<f64> {
    let cache = tempfile::tempdir()?;
    let mut command = kperf.command(&case.arguments.split(' ').collect::<Vec<_>>());
    command.env("KPERF_CACHE_DIR", cache.path().join("plugins"));
    if case.is_precompiled {
        command.env("KPERF_PRECOMPILED_DIR", kperf.path("precompiled"));
    }
    let (usage, output) = Usage::measure(|| Ok(command.output()?))?;
    check(case.arguments, &output, case.exit_codes)?;
    Ok(usage.cpu_seconds())
}

fn check(command: &str, output: &Output, exit_codes: &[i32]) -> anyhow::Result<()> {
    let code = output.status.code();
    ensure!(
        code.is_some_and(|code| exit_codes.contains(&code)),
        "`{command}` failed with {}:\n{}",
        output.status,
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}
