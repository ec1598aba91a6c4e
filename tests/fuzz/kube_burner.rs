//! Fuzzes the kube-burner parser. The input is a configuration and the template it references, separated by a NUL.
#![no_main]

use std::sync::Mutex;

use kperf_sdk::{Failure, benchmark::RunContext};
use kube_burner::{Config, read};
use libfuzzer_sys::fuzz_target;

/// The current input. `read` needs a `'static` file reader, and leaking one per input would exhaust memory.
static INPUT: Mutex<String> = Mutex::new(String::new());

fn read_file(path: &str) -> Result<String, Failure> {
    let input = INPUT.lock().expect("the lock should not be poisoned");
    let (file, template) = input.split_once('\0').unwrap_or((input.as_str(), ""));
    Ok(if path == "file.yml" { file } else { template }.to_owned())
}

fuzz_target!(|input: &str| {
    *INPUT.lock().expect("the lock should not be poisoned") = input.to_owned();
    let config = Config {
        config: "file.yml".to_owned(),
        ..Config::default()
    };
    let context = RunContext {
        run_id: "run".to_owned(),
        seed: 1,
        start_unix_us: 0,
        dry_run: false,
        labels: Vec::new(),
    };
    let Ok(source) = read(&config, &context, &read_file) else {
        return;
    };
    for template in source.templates.iter().flatten().flatten() {
        let _ = template.objects("run", 0, 1);
    }
    for job in &source.file.jobs {
        if let Some(steps) = &job.incremental_load {
            assert!(steps.iterations(job.job_iterations).is_sorted());
        }
    }
    let _ = source.file.unsupported_measurements();
    let _ = source.file.compatibility_warnings();
});
