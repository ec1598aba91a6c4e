//! Input files are accepted in the encodings that editors, shells and programs use. An unreadable file is reported with
//! the cause.

use std::fs;

use kperf_tests::{Kperf, kperf};

const PROFILE: &str = "version: 1\ndescription: für alle\nspecs:\n  - total: 10\n    requests:\n      - shares: 1\n        \
                       staleList: {version: v1, resource: pods}\n";
const JOB: &str = "jobs:\n  - name: density\n    objects: [{objectTemplate: c.yml, replicas: 2}]\n";
/// Uses a surrogate pair escape, as Python's JSON encoder does.
const OBJECT: &str = r#"{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "c-{{.Replica}}"},
 "data": {"a": "\ud83d\ude00"}}"#;
const QUERIES: &str = "queries:\n  - name: up\n    expr: up\n";
const TRACE: &str = "0 GET /api/v1/nodes/node-1\n0.01 GET /api/v1/nodes/node-2\n";

/// Encodes `text` with a BOM and CRLF: as UTF-16LE (as PowerShell does), as UTF-16BE and as UTF-8.
fn encode(text: &str) -> [Vec<u8>; 3] {
    let windows = text.replace('\n', "\r\n");
    let with_bom = format!("\u{feff}{windows}");
    [
        with_bom.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        with_bom.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        with_bom.into_bytes(),
    ]
}

/// Writes all files in the encoding with this index in the result of [`encode`].
fn save(kperf: &Kperf, encoding: usize, files: &[(&str, &str)]) {
    for (name, text) in files {
        fs::write(kperf.path(name), &encode(text)[encoding]).unwrap();
    }
}

#[test]
fn reads_files_with_utf16_encoding_bom_or_crlf() {
    let kperf = kperf!();
    let group = format!(
        "count: 2\nloadProfile:\n  {}",
        PROFILE.replace('\n', "\n  ")
    );
    let args = "run --plugin stale_get --sim --total 10 --output json=first.json";
    let _ = kperf
        .run(&args.split(' ').collect::<Vec<_>>())
        .assert_exit_code(0);
    let report = fs::read_to_string(kperf.path("first.json")).unwrap();
    let id = kperf.json("first.json")["run_id"]
        .as_str()
        .unwrap()
        .to_owned();
    let second = report.replace(&id, "another");
    let files = [
        ("profile.yaml", PROFILE),
        ("group.yaml", &group),
        ("job.yml", JOB),
        ("c.yml", OBJECT),
        ("queries.yaml", QUERIES),
        ("trace.txt", TRACE),
        ("a.json", &report),
        ("b.json", &second),
    ];
    for encoding in 0..3 {
        save(&kperf, encoding, &files);
        let args = "validate profile.yaml group.yaml job.yml queries.yaml trace.txt";
        let args: Vec<&str> = args.split(' ').collect();
        kperf
            .run(&args)
            .assert_exit_code(0)
            .assert_stderr_contains(&[
                "profile.yaml: valid",
                "group.yaml: valid, a runner group with 2 runners",
                "job.yml: valid, a kube-burner configuration",
                "queries.yaml: valid",
                "trace.txt: 2 requests",
            ]);
        let _ = kperf
            .run(&["merge", "a.json", "b.json"])
            .assert_exit_code(0);
        // A comparison of one run on each side is inconclusive.
        let compared = kperf
            .run(&["compare", "a.json", "b.json"])
            .assert_exit_code(3);
        assert!(compared.text().contains("load p50"), "{}", compared.stdout);
    }
}

#[test]
fn accepts_audit_log_with_truncated_or_blank_first_line() {
    let kperf = kperf!();
    let event = |second: u32| {
        format!(
            r#"{{"kind":"Event","apiVersion":"audit.k8s.io/v1","auditID":"{second}","stage":"ResponseComplete","requestURI":"/api/v1/nodes/ü","verb":"get","requestReceivedTimestamp":"2026-01-02T03:04:0{second}Z","stageTimestamp":"2026-01-02T03:04:0{second}Z"}}"#
        )
    };
    let log = format!("{}\n{}\n{}\n", event(0), event(1), event(2));
    // Cut inside a multi-byte character, as `tail -c` can.
    let cut = log.find('ü').unwrap() + 1;
    fs::write(kperf.path("cut.log"), &log.as_bytes()[cut..]).unwrap();
    kperf.write("blank.log", &format!("\n{log}"));
    kperf
        .run(&["validate", "cut.log", "blank.log"])
        .assert_exit_code(0)
        .assert_stderr_contains(&[
            "cut.log: 2 requests",
            "skipped: 1 x unreadable line",
            "blank.log: 3 requests",
        ]);
}

#[test]
fn parse_errors_name_cause_line_and_key() {
    let kperf = kperf!();
    let nbsp = PROFILE.replace("total: ", "total:\u{a0}");
    let text = JOB.replace("replicas: 2", "replicas: \"2\"");
    let query = QUERIES.replace("expr: up", "expr: [up]");
    kperf.write("c.yml", OBJECT);
    for (file, bytes, expected) in [
        (
            "latin1.yaml",
            &b"# M\xfcller\nversion: 1\n"[..],
            "latin1.yaml: is not UTF-8 text: line 1 has an invalid byte; save the file as UTF-8",
        ),
        (
            "no-bom.yaml",
            b"a\0:\0 \0b\0\n\0",
            "no-bom.yaml: is not UTF-8 text: line 1 has a NUL byte; save the file as UTF-8",
        ),
        (
            "nbsp.yaml",
            nbsp.as_bytes(),
            "nbsp.yaml:4:11: a no-break space (U+00A0)",
        ),
        ("empty.yaml", b"", "empty.yaml: is empty"),
        (
            "job.yml",
            text.as_bytes(),
            "job.yml: line 3: jobs[0].objects[0].replicas: invalid type",
        ),
        (
            "queries.yaml",
            query.as_bytes(),
            "queries.yaml: line 3: queries[0] (up): expr: invalid type",
        ),
    ] {
        fs::write(kperf.path(file), bytes).unwrap();
        let output = kperf.run(&["validate", file]).assert_exit_code(2);
        // A benchmark's errors are printed in its summary, on stdout.
        let messages = output.text();
        assert!(messages.contains(expected), "{expected}\n---\n{messages}");
    }
    fs::create_dir(kperf.path("directory")).unwrap();
    kperf
        .run(&["validate", "directory"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["directory: is a directory, not a file"]);
}
