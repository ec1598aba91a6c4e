//! Fuzzes the kube-burner parser. The input is a configuration and the template it references, separated by a NUL.
#![no_main]

use kube_burner::{Config, read};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: &str| {
    let (file, template) = input.split_once('\0').unwrap_or((input, ""));
    let config = Config {
        config: "file.yml".to_owned(),
        ..Config::default()
    };
    let text = |path: &str| match path {
        "file.yml" => Ok(file.to_owned()),
        _ => Ok(template.to_owned()),
    };
    let Ok(source) = read(&config, 1, &text) else {
        return;
    };
    for template in source.templates.iter().flatten().flatten() {
        let _ = template.objects("run", 0, 1);
    }
    let steps = source
        .file
        .jobs
        .iter()
        .flat_map(|job| &job.incremental_load);
    for step in steps {
        assert!(step.iterations().is_sorted());
    }
    let _ = (source.file.not_measured(), source.file.left_out());
});
