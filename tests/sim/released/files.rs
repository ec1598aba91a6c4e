//! Files from earlier releases: profiles, runner groups, rules, files of other tools, lock files and runner group
//! plans.

use std::fs;

use kperf_tests::{Program, kperf};

use super::{entries, json, kept, kept_files};

#[test]
fn files_are_valid() {
    let kperf = kperf!();
    let kinds = kept_files("files");
    let files = kinds.iter().flat_map(|kind| entries(kind));
    let files: Vec<_> = files.filter(|file| file.is_file()).collect();
    assert!(!files.is_empty());
    let mut words = vec!["validate"];
    words.extend(files.iter().map(|file| file.to_str().unwrap()));
    let _ = kperf.run(&words).expect(0);
}

#[test]
fn a_lock_holds() {
    for lock in kept("lock") {
        let kperf = kperf!();
        let mut files = entries(&lock);
        files.push(lock.with_file_name("components").join("generator-c.wasm"));
        for file in files {
            fs::copy(&file, kperf.dir().join(file.file_name().unwrap())).unwrap();
        }
        let run = ["run", "--profile", "profile.yaml", "--sim"];
        let _ = kperf.run(&run).expect(0);
        // Replace the plugin with a different component of the same name.
        let other = lock.with_file_name("components/reactive-generator-c.wasm");
        fs::copy(other, kperf.path("generator-c.wasm")).unwrap();
        kperf.run(&run).expect(5).says(&["kperf-plugins.lock"]);
    }
}

/// The binary that created the group may be older than the runner image.
#[test]
fn runners_take_a_plan() {
    for plan in kept("group") {
        let kperf = kperf!();
        fs::create_dir(kperf.path("mail")).unwrap();
        let count = json(&plan.join("group.json"))["count"].as_u64().unwrap();
        let mut runners: Vec<Program> = (0..count)
            .map(|index| {
                let (index, work) = (index.to_string(), format!("work-{index}"));
                let plan = plan.to_str().unwrap();
                let words = ["runner", "pod", "--from", plan, "--work", &work, "--sim"];
                kperf.start(&[&words[..], &["--store", "dir:mail", "--index", &index]].concat())
            })
            .collect();
        for (index, runner) in runners.iter_mut().enumerate() {
            let _ = runner.end().expect(0);
            let said = kperf.json(&format!("mail/runner-{index}.json"));
            assert_eq!(said["state"], "done", "{said:#}");
        }
    }
}
