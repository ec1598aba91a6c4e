//! A load generator that cannot open another connection does not blame the server.

use std::process::Command;

use kperf_tests::{ChildProcess, kperf, report_assertions::finding};

#[test]
fn lack_of_file_descriptors_is_inconclusive() {
    let kperf = kperf!();
    // Each of about 150 concurrent requests needs its own connection.
    let sim = kperf.start_sim(&["--faults=latency=2s"]);
    let load = "run --plugin=stale_get --disable-http2 --client=auto --duration=2s --rate=80 --server-metrics=off";
    let mut arguments = Vec::from_iter(load.split(' '));
    arguments.extend([
        "--threshold=errors ratio < 1%",
        "--kubeconfig",
        sim.kubeconfig(),
        "-o",
        "r.json",
    ]);
    for (open_files, is_limited) in [(100, true), (1000, false)] {
        let command = kperf.command(&arguments);
        let mut shell = Command::new("sh");
        shell.args([
            "-c",
            &format!("ulimit -n {open_files} && exec \"$@\""),
            "sh",
        ]);
        shell.arg(command.get_program()).args(command.get_args());
        shell.envs(
            command
                .get_envs()
                .filter_map(|(name, value)| Some((name, value?))),
        );
        shell.current_dir(kperf.path(""));
        let output = ChildProcess::start(shell).wait();
        let report = kperf.json("r.json");
        let message = finding(&report, "self-check/socket-limit");
        assert_eq!(
            message.is_some_and(|text| text.contains("ulimit -Hn")),
            is_limited,
            "{output:?}"
        );
        assert_eq!(report["overall"]["failed"] != 0, is_limited, "{output:?}");
        assert!(
            !is_limited || output.stdout.contains("RESULT: INCONCLUSIVE"),
            "{output:?}"
        );
    }
}
