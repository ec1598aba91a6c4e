//! `compare` with the reports of real runs from before and after a server slowdown.

use std::{fs::Permissions, os::unix::fs::PermissionsExt as _, process::Command};

use kperf_tests::{Kperf, kperf, report::metric};

/// Runs a load three times against a simulator with this latency, and writes the reports to `directory`.
fn runs(kperf: &Kperf, folder: &str, latency: &str) {
    for run in 0..3 {
        let faults = format!("latency={latency}");
        let output = format!("json={folder}/{run}.json");
        // Few requests, so that the load generator is not saturated even on a busy machine.
        let words = "run --plugin stale_get --sim --total 40 --client 10 --sim-faults";
        let words: Vec<&str> = words.split(' ').collect();
        let _ = kperf
            .run(&[&words[..], &[&faults, "--output", &output]].concat())
            .expect(0);
    }
}

#[test]
fn a_slower_server_is_worse_and_a_faster_one_is_not() {
    let kperf = kperf!();
    runs(&kperf, "before", "5ms");
    runs(&kperf, "after", "200ms");
    let words = [
        "compare",
        "before",
        "--markdown",
        "--output",
        "junit=c.xml",
        "--",
        "after",
    ];
    let compared = kperf.run(&words).expect(3);
    for line in [
        "**regression: all times together +",
        "(3 runs before, 3 after)**",
        "| metric | before | after | change | 95 % confidence interval | result |",
        "| load p50 | ",
    ] {
        assert!(
            compared.stdout.contains(line),
            "{line}: {}",
            compared.stdout
        );
    }
    let junit = std::fs::read_to_string(kperf.path("c.xml")).unwrap();
    let says = junit.contains("load p50: ") && junit.contains("ms before, 2");
    assert!(
        says && !junit.contains("limit") && !junit.contains(", threshold "),
        "{junit}"
    );

    kperf
        .run(&["compare", "before", "--", "before"])
        .expect(2)
        .says(&["is listed both before and after"]);
    let back = kperf.run(&["compare", "after", "--", "before"]).expect(0);
    assert!(back.stdout.contains("improvement"), "{}", back.stdout);
    kperf
        .run(&["compare", "before", "before/0.json", "--", "after"])
        .expect(2)
        .says(&["duplicate report for run"]);
    let words = ["compare", "before", "--tolerance", "100000%", "--", "after"];
    let _ = kperf.run(&words).expect(0);
}

#[test]
fn what_is_no_report_is_named() {
    let kperf = kperf!();
    kperf.write("a.json", "{}");
    for (words, says) in [
        (
            &["compare", "a.json", "a.json"][..],
            "cannot read a report from a.json",
        ),
        (&["compare", "a.json"], "compare BEFORE… -- AFTER…"),
        (&["compare", "b.json", "a.json"], "b.json"),
        (
            &["compare", "a.json", "--", "a.json", "--markdown"],
            "--markdown: all arguments after `--` are treated as files; put flags before `--`",
        ),
        (
            &["compare", "a.json", "a.json", "--tolerance", "p98 1%"],
            "expected one of together, p50, p99",
        ),
    ] {
        kperf.run(words).expect(2).says(&[says]);
    }
}

/// Runs are not ordered by file name: the newest runs are in the directory that sorts first.
#[test]
fn a_history_says_in_which_run_it_became_worse() {
    let kperf = kperf!();
    runs(&kperf, "z", "50ms");
    runs(&kperf, "y", "50ms");
    runs(&kperf, "x", "500ms");
    let words = "compare --history x y z --output json=h.json --output html=h.html";
    let words: Vec<&str> = words.split(' ').collect();
    let told = kperf.run(&words).expect(3);
    for words in [
        "regression since x/0 (2",
        "all times together +",
        "│",
        "9 runs)",
    ] {
        assert!(told.stdout.contains(words), "{words}: {}", told.stdout);
    }
    let page = std::fs::read_to_string(kperf.path("h.html")).unwrap();
    assert!(page.contains("Latency by run"), "{page}");
    let report = kperf.json("h.json");
    assert_eq!(report["answer"]["outcome"], "missed");
    let since = [
        ("measure", "together"),
        ("run", "x/0"),
        ("verdict", "worse"),
    ];
    let seconds = metric(&report, "history", &since).unwrap();
    assert!(seconds >= 0.5, "{seconds}");

    let words = "compare --history y z --tolerance 100% --markdown --output junit=h.xml";
    let words: Vec<&str> = words.split(' ').collect();
    let calm = kperf.run(&words).expect(0);
    assert!(
        calm.stdout.contains("| all times together | "),
        "{}",
        calm.stdout
    );
    let junit = std::fs::read_to_string(kperf.path("h.xml")).unwrap();
    assert!(!junit.contains("<failure"), "{junit}");
}

/// One run on each side is not enough evidence, and every output format must say so.
#[test]
fn without_an_answer_nothing_is_green() {
    let kperf = kperf!();
    runs(&kperf, "before", "5ms");
    runs(&kperf, "after", "5ms");
    let words = "compare before/0.json after/0.json --output junit=c.xml --output html=c.html --output json=c.json";
    let words: Vec<&str> = words.split(' ').collect();
    let compared = kperf.run(&words).expect(3);
    // The first letter is omitted because the HTML report capitalises it.
    let answer =
        "nconclusive: too few runs to estimate the variance; use 5 interleaved runs on each side";
    let read = |name: &str| std::fs::read_to_string(kperf.path(name)).unwrap();
    for text in [
        compared.stdout,
        read("c.xml"),
        read("c.html"),
        read("c.json"),
    ] {
        assert!(text.contains(answer), "{text}");
    }
    assert!(read("c.xml").contains("<failure"));
    assert!(read("c.html").contains(">after/0</td>"));
}

/// Runs `examples/ci/gate` to compare two servers, as a CI pipeline would.
struct Gate {
    kperf: Kperf,
    other: Kperf,
}

impl Gate {
    /// `generator` is the shell script that the gate runs as `kperf-host`. In it, `$BINARY` is the real binary.
    fn new(generator: &str) -> Self {
        let (kperf, other) = (kperf!(), kperf!());
        let binary = kperf.command(&[]).get_program().to_owned();
        let script = format!("#!/bin/sh\nBINARY={}\n{generator}", binary.display());
        let script = kperf.write("kperf-host", &script);
        std::fs::set_permissions(script, Permissions::from_mode(0o755)).unwrap();
        Self { kperf, other }
    }

    /// Returns the exit code and stdout of the gate.
    fn run(&self, profile: &str, latencies: [&str; 2]) -> (Option<i32>, String) {
        let [before, after] = latencies.map(|latency| format!("latency={latency}"));
        let one = self.kperf.sim(&["--faults", &before]);
        let other = self.other.sim(&["--faults", &after]);
        self.kperf.write("profile.yaml", profile);
        let path = std::env::var("PATH").unwrap();
        let gate = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/ci/gate");
        let ended = Command::new(gate)
            .args(["profile.yaml", one.kubeconfig(), other.kubeconfig()])
            .current_dir(self.kperf.dir())
            .env("PATH", format!("{}:{path}", self.kperf.dir().display()))
            .output()
            .unwrap();
        let said = String::from_utf8_lossy(&ended.stdout).into_owned();
        (ended.status.code(), said)
    }
}

#[test]
fn the_example_of_a_gate_stops_a_slower_server() {
    let gate = Gate::new("exec $BINARY \"$@\"");
    let profile = "version: 1\nspec: {total: 20, requests: [{shares: 1, staleGet: {version: v1, resource: nodes, name: node-1}}]}\n";
    let (code, said) = gate.run(profile, ["0ms", "100ms"]);
    assert_eq!(code, Some(3), "{said}");
    assert!(said.contains("(5 runs before, 5 after)**"), "{said}");
}

/// Simulates a busy machine: the load generator runs for only a third of the time.
#[test]
fn the_gate_is_not_open_while_the_generator_has_no_core_of_its_own() {
    let gate = Gate::new(
        "$BINARY \"$@\" & while kill -0 $! 2>&-; do kill -STOP $!; sleep 0.03; kill -CONT $!; sleep 0.015; done; wait $!",
    );
    let profile = "version: 1\nspec: {rate: 100, total: 110, client: 60, requests: [{shares: 1, staleGet: {version: v1, resource: nodes, name: node-1}}]}\n";
    let (code, said) = gate.run(profile, ["10ms", "300ms"]);
    assert_eq!(code, Some(3), "{said}");
    let junit = std::fs::read_to_string(gate.kperf.path("compare.xml")).unwrap();
    assert!(junit.contains("<failure"), "{junit}");
}
