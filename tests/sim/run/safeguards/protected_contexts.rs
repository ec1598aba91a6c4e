//! The `target:` line, and protected contexts.

use kperf_tests::ChildProcess;

use super::{CONTEXT, Production};

/// One invocation of each command that contacts a cluster. Some fail later, because the simulator runs no pods.
const COMMANDS: [&str; 15] = [
    "run --plugin stale_list --total 2",
    "run put.yaml put.yaml --dry-run",
    "run delete.yml --dry-run",
    "runner run --config put.yaml",
    "search put.yaml --dry-run",
    "bench list_configmaps --dry-run",
    "rg run --local 1 --runnergroup group.yaml --server-metrics off",
    "rg status",
    "rg result",
    "rg delete",
    "cleanup --list",
    "vc nodepool list",
    "data configmap list",
    "warmup --core-warmup-ready-threshold 1",
    "net launch --benchmark iperf3-tcp --worker-image image --dry-run",
];

#[test]
fn every_command_prints_target_cluster_once() {
    let production = Production::new();
    let url = &production.server.url;
    let expected = format!("target: context {CONTEXT:?}, server {url}, user {CONTEXT:?}");
    for command_line in COMMANDS {
        let output = production.run(command_line);
        let target_lines: Vec<&str> = output
            .stderr
            .lines()
            .filter(|line| line.starts_with("target:"))
            .collect();
        assert_eq!(target_lines, [&expected], "{command_line}: {output:?}");
        assert!(
            !output.stdout.contains("target:"),
            "{command_line}: {output:?}"
        );
    }
}

#[test]
fn prints_target_before_first_request_without_secrets() {
    let kperf = kperf_tests::kperf!();
    // Accepts connections but never responds.
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let server = format!("http://{address}");
    let mut command = kperf.command(&["cleanup", "--list", "--server", &server]);
    command.env("KPERF_TOKEN", "hunter2");
    let mut program = ChildProcess::start(command);
    program.wait_for_stderr(&format!(
        "target: context none, server {server}, user from the bearer token"
    ));
    assert!(!program.stderr().contains("hunter2"));

    for url in [
        format!("http://admin:hunter2@{address}"),
        format!("{server}/?token=hunter2"),
    ] {
        let output = kperf
            .run(&["cleanup", "--list", "--server", &url])
            .assert_exit_code(4);
        assert!(!output.stderr.contains("hunter2"), "{output:?}");
    }
}

#[test]
fn protected_context_receives_no_request() {
    let production = Production::new();
    let before = production.audit_events().len();
    let implicit = COMMANDS.map(str::to_owned);
    let explicit = [
        "--yes",
        "--kubeconfig prod.yaml",
        &format!("--context {CONTEXT}"),
    ];
    let explicit = explicit.map(|flags| format!("run put.yaml {flags}"));
    for command_line in implicit.iter().chain(&explicit) {
        let mut command = production.command(command_line);
        command.env("KPERF_PROTECTED_CONTEXTS", "staging, arn:*/prod-*");
        let output = ChildProcess::start(command).wait().assert_exit_code(2);
        output.assert_stderr_contains(&[CONTEXT, "--allow-protected-context"]);
    }
    assert_eq!(production.audit_events().len(), before);
}

#[test]
fn allow_protected_context_flag_also_applies_to_local_runners() {
    let production = Production::new();
    for (patterns, command_line) in [
        ("*", "cleanup --list --allow-protected-context"),
        (
            "*",
            "rg run --local 2 --runnergroup group.yaml --allow-protected-context",
        ),
        ("*", "rg run --local 2 --runnergroup group.yaml --sim"),
        ("*", "validate put.yaml delete.yml"),
        ("prod-*", "cleanup --list"),
    ] {
        let group = "count: 2\nloadProfile: {version: 1, specs: [{total: 4, requests: [{shares: 1, staleList: {version: v1, resource: pods}}]}]}";
        production.kperf.write("group.yaml", group);
        let mut command = production.command(command_line);
        command.env("KPERF_PROTECTED_CONTEXTS", patterns);
        let _ = ChildProcess::start(command).wait().assert_exit_code(0);
    }
}
