//! A short form of a study in `examples/experiments`, which starts a control plane for each run.

use kperf_tests::{kperf, repo_root, report_assertions::experiment_table};

use crate::local_control_plane::{ENVTEST, install};

#[test]
#[ignore = "needs a control plane"]
fn protobuf_study_finds_smaller_responses() {
    let kperf = kperf!();
    install(&kperf, "bin", &ENVTEST);
    let study = repo_root().join("examples/experiments/protobuf.yaml");
    let flags = [
        "--set=pods=50",
        "--set=lists=10",
        "--repeat=1",
        "--output=json=table.json",
    ];
    let command = [
        &["run", study.to_str().unwrap(), "--control-plane=bin"],
        &flags[..],
    ]
    .concat();
    let output = kperf.run(&command).assert_exit_code(0);

    let table = experiment_table(&kperf.json("table.json"));
    assert_eq!(table["columns"][2]["expression"], "uncompressed_bytes");
    let protobuf = &table["rows"][1];
    assert_eq!(protobuf["levels"][0], "protobuf");
    let change = protobuf["cells"][2]["change"]["relative"].as_f64();
    assert!(
        change.is_some_and(|change| (-0.7..-0.1).contains(&change)),
        "{}",
        output.text()
    );
}
