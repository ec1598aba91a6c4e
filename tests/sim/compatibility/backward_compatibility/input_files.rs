//! Files from earlier releases: profiles, runner groups, rules, files of other tools, lock files and runner group
//! plans.

use std::{fs, path::Path};

use flate2::read::GzDecoder;
use kperf_tests::{ChildProcess, kperf};
use serde_json::Value;

use super::{read_json, read_text, release_files, release_paths, sorted_entries};

#[test]
fn released_input_files_still_validate() {
    let kperf = kperf!();
    let kinds = release_files("files");
    let files = kinds.iter().flat_map(|kind| sorted_entries(kind));
    let is_script = |file: &Path| file.extension().is_some_and(|extension| extension == "sh");
    let files: Vec<_> = files
        .filter(|file| file.is_file() && !is_script(file))
        .collect();
    assert!(!files.is_empty());
    let mut args = vec!["validate"];
    args.extend(files.iter().map(|file| file.to_str().unwrap()));
    let _ = kperf.run(&args).assert_exit_code(0);
}

#[test]
fn released_lock_file_still_pins_plugins() {
    for lock in release_paths("lock") {
        let kperf = kperf!();
        let mut files = sorted_entries(&lock);
        files.push(lock.with_file_name("components").join("generator-c.wasm"));
        for file in files {
            fs::copy(&file, kperf.dir().join(file.file_name().unwrap())).unwrap();
        }
        // The generator reads random pods of ten namespaces.
        let run = ["run", "--profile", "profile.yaml", "--sim=namespaces=10"];
        let _ = kperf.run(&run).assert_exit_code(0);
        // Replace the plugin with a different component of the same name.
        let other = lock.with_file_name("components/reactive-generator-c.wasm");
        fs::copy(other, kperf.path("generator-c.wasm")).unwrap();
        kperf
            .run(&run)
            .assert_exit_code(5)
            .assert_stderr_contains(&["kperf-plugins.lock"]);
    }
}

/// The binary that created the group may be older than the runner image.
#[test]
fn runners_accept_runner_group_files_of_earlier_releases() {
    for plan in release_paths("group") {
        let kperf = kperf!();
        fs::create_dir(kperf.path("mail")).unwrap();
        let count = read_json(&plan.join("group.json"))["count"]
            .as_u64()
            .unwrap();
        let mut runners: Vec<ChildProcess> = (0..count)
            .map(|index| {
                let (index, work) = (index.to_string(), format!("work-{index}"));
                let plan = plan.to_str().unwrap();
                let args = ["runner", "pod", "--from", plan, "--work", &work, "--sim"];
                kperf.start(&[&args[..], &["--store", "dir:mail", "--index", &index]].concat())
            })
            .collect();
        for (index, runner) in runners.iter_mut().enumerate() {
            let _ = runner.wait().assert_exit_code(0);
            let status = kperf.json(&format!("mail/runner-{index}.json"));
            assert_eq!(status["state"], "done", "{status:#}");
        }
        // The runners of a split load send its total together.
        let total = plan.with_file_name("group-total.txt");
        if total.exists() {
            let sent = |index| {
                let file = fs::File::open(kperf.path(&format!("mail/runner-{index}.report.gz.0")));
                let report: Value = serde_json::from_reader(GzDecoder::new(file.unwrap())).unwrap();
                report["overall"]["sent"].as_u64().unwrap()
            };
            let sent: u64 = (0..count).map(sent).sum();
            assert_eq!(sent.to_string(), read_text(&total).trim());
        }
    }
}
