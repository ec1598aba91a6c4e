//! The files of flows: the examples, the tasks of other tools' benchmarks, and common mistakes.

use std::fs;

use kperf_tests::{kperf, repo_root, report_assertions::distribution};

#[test]
fn tasks_of_other_benchmarks_are_short_and_valid() {
    let data = fs::read_dir(repo_root().join("tests/data/controller-tasks")).unwrap();
    let mut files = Vec::from_iter(
        data.map(|entry| entry.unwrap().path())
            .filter(|path| path.is_file()),
    );
    let examples = [
        "jobs/start-up.yaml",
        "jobs/concurrency.yaml",
        "kueue/classes.yaml",
    ];
    files.extend(examples.map(|name| repo_root().join("examples/operators").join(name)));
    assert_eq!(files.len(), 9);
    for file in files {
        assert!(
            fs::read_to_string(&file).unwrap().lines().count() <= 25,
            "{}",
            file.display()
        );
        kperf!()
            .run(&["validate", file.to_str().unwrap()])
            .assert_exit_code(0);
    }
}

#[test]
fn example_times_the_children_of_its_objects() {
    let kperf = kperf!();
    kperf.run(&["new", "flow"]).assert_exit_code(0);
    let flags = [
        "--duration=1s",
        "--set=lifetime=0s",
        "--set=thresholds=[]",
        "--output=json=r.json",
    ];
    kperf
        .run(&[&["run", "flow.yaml", "--sim"][..], &flags].concat())
        .assert_exit_code(0);
    let report = kperf.json("r.json");
    for name in [
        "create_to_replicaset",
        "replicaset_to_ready",
        "create_to_ready",
        "delete_to_gone",
    ] {
        // An object has no sample if a stall makes its events arrive together.
        let latency = distribution(&report, name);
        let [timed, untimed] = [&latency["times"]["count"], &latency["missing"]]
            .map(|count| count.as_u64().unwrap_or_default());
        assert!(timed > 0 && timed + untimed == 5, "{latency:#}");
    }
}

const FILE: &str = "\
operator: test
manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: $size-$index}}
ready: {field: /metadata/uid}
milestones: [{name: first, field: /data}, {name: second, field: /data}]
classes: [{name: small, variables: {size: s}}, {name: large, variables: {size: l}}]
thresholds: [create_to_ready p99 < 1s]
";

#[test]
fn validate_rejects_mistakes_with_a_hint() {
    let kperf = kperf!();
    kperf.write("o.yaml", FILE);
    let valid = r#"--set=thresholds.0=first_to_second{class="small"} p99 < 1s over 5s abort"#;
    kperf
        .run(&["validate", "o.yaml", valid])
        .assert_exit_code(0);
    for (flags, hint) in [
        (
            &[r#"--set=thresholds.0=create_to_ready{class="huge"} p99 < 1s"#][..],
            "choose one of small, large",
        ),
        (
            &["--set=thresholds.0=create_to_frist p99 < 1s"],
            "did you mean `create_to_first`?",
        ),
        (
            &["--set=thresholds.0=first_to_ready p99 < 1s"],
            "does not measure `first_to_ready`",
        ),
        (&["--set=size=m"], "classes.0.variables.size"),
        (
            &[
                "--set=classes.0.lifetime=1s",
                "--set=classes.1.lifetime=1s",
                "--set=lifetime=2s",
            ],
            "every entry has its own `lifetime`",
        ),
        (
            &["--set=classes.1.variables.size=s"],
            "the same names as those of class `small`",
        ),
        (&["--set=classes.1.name=small"], "two classes have the name"),
        (
            &["--set=classes.1.lifetime=1s"],
            "either all classes have a `lifetime`",
        ),
        (
            &["--set=milestones.1.name=ready"],
            "each milestone needs its own name",
        ),
        (
            &["--set=lifetime=1s", "--set=idle=1s"],
            "cannot be combined with `lifetime`",
        ),
        (
            &["--set=count=5", "--set=duration=1s"],
            "cannot be combined with `duration`",
        ),
        (
            &["--set=arrivals=poisson", "--set=client=5"],
            "requires a `rate`",
        ),
        (&["--set=duration=24h"], "set `lifetime`"),
        (
            &["--set=rate=1000", "--set=duration=1h", "--set=lifetime=10m"],
            "600000 objects would exist at once",
        ),
        (&["--set=rate=1e9"], "limit of 1000000 objects per second"),
        (
            &[r#"--set=stages=[{"duration": 1, "rate": 1e18}]"#],
            "limit of 1000000 objects per second",
        ),
        (&["--set=lifetime=1000000h"], "at most 100 years"),
        (&["--set=classes.0.rate=5"], "unknown key; expected one of"),
        (
            &[r#"--set=failed={"condition": "Ready", "equals": "Failed"}"#],
            "True, False or Unknown",
        ),
    ] {
        let text = kperf
            .run(&[&["validate", "o.yaml"], flags].concat())
            .assert_exit_code(2)
            .text();
        assert!(
            Vec::from_iter(text.split_whitespace())
                .join(" ")
                .contains(hint),
            "{flags:?}: {text}"
        );
    }
}
