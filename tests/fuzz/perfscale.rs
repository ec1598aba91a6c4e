//! Fuzzes the perfscale-load-generator parser. The input is a workload and the template it references, separated by a
//! NUL.
#![no_main]

use libfuzzer_sys::fuzz_target;
use perfscale::{Config, Plan};

fuzz_target!(|input: &str| {
    let (file, template) = input.split_once('\0').unwrap_or((input, ""));
    let Some(file) = yaml::documents(file)
        .ok()
        .and_then(|mut documents| documents.pop())
    else {
        return;
    };
    let Ok(config) = kperf_sdk::config::parse::<Config>(&file.to_string()) else {
        return;
    };
    let Ok(files) = config.template_files() else {
        return;
    };
    let templates = files.into_iter().map(|file| (file, template.to_owned()));
    if let Ok(plan) = Plan::new(&config, &templates.collect(), "run") {
        for object in plan.workloads.iter().flat_map(|workload| &workload.objects) {
            object.manifests(1).take(3).for_each(drop);
        }
    }
});
