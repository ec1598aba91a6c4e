//! Fuzzes the ClusterLoader2 parser. The input is a test config and the template it references, separated by a NUL.
#![no_main]

use std::sync::Arc;

use clusterloader2::{
    dry_run,
    test_config::{file_loader::Sources, resolved::Test},
};
use libfuzzer_sys::fuzz_target;
use serde_json::json;

fuzz_target!(|input: &str| {
    let (file, template) = input.split_once('\0').unwrap_or((input, ""));
    let (file, template) = (file.to_owned(), template.to_owned());
    let text = move |path: &str| match path {
        "config.yaml" => Ok(file.clone()),
        _ => Ok(template.clone()),
    };
    let variables = json!({"Nodes": 3}).as_object().cloned().unwrap_or_default();
    let sources = Sources::new(Arc::new(text), "", 1, variables);
    if let Ok(test) = Test::load(&sources, "config.yaml", "test-a") {
        let _ = dry_run::describe(&test, 1);
    }
});
