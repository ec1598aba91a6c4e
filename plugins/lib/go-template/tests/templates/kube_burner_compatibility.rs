//! Compares our output with that of kube-burner 2.7.3 for the same templates and data, recorded in `kube-burner.json`.

use std::sync::Arc;

use go_template::functions::{kube_burner, sprig::SprigContext};
use go_template::{Functions, MissingKey, RenderOptions, Template};
use serde_json::{Value, json};

fn functions() -> Functions {
    let context = SprigContext {
        seed: 1,
        now: Arc::new(|| 0),
        environment: Arc::new([("KPERF_ORIG".to_owned(), "here".to_owned())].into()),
        unset_variables: Arc::default(),
    };
    let read_file = |path: &str| match path {
        "key.pub" => Ok("ssh-rsa AAAA\n".to_owned()),
        _ => Err(format!("file {path} not found")),
    };
    kube_burner::functions(&context, Arc::new(read_file))
}

fn render(text: &str, data: &Value) -> Result<String, String> {
    let options = RenderOptions {
        missing_key: MissingKey::Error,
        ..RenderOptions::default()
    };
    Template::parse("case", text, &functions())
        .and_then(|template| template.render(data, &options))
        .map_err(|error| error.to_string())
}

#[test]
fn output_matches_kube_burner() {
    let table: Value = serde_json::from_str(include_str!("../kube-burner.json")).unwrap();
    let cases = table["cases"].as_array().unwrap();
    assert!(cases.len() > 100);
    let mut mismatches = Vec::new();
    for case in cases {
        let text = case["template"].as_str().unwrap();
        let ours = render(text, &table["data"]);
        let is_match = match (&ours, case["output"].as_str()) {
            (Ok(ours), Some(original)) => ours == original,
            (ours, original) => ours.is_err() && original.is_none(),
        };
        if !is_match {
            mismatches.push(format!(
                "{text:?}\n  ours:     {ours:?}\n  original: {case}"
            ));
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}

/// The list holds the template functions of kube-burner 2.7.3, and two from kube-burner-ocp.
#[test]
fn every_kube_burner_function_is_implemented_or_reported_unsupported() {
    let functions = functions();
    let implemented: Vec<&str> = functions.names().collect();
    for name in include_str!("../kube-burner-functions.txt").lines() {
        let is_unsupported = render(&format!("{{{{{name}}}}}"), &json!({}))
            .is_err_and(|error| error.contains("is not supported: "));
        assert!(implemented.contains(&name) || is_unsupported, "{name}");
    }
}

#[test]
fn read_file_returns_contents_as_string() {
    let rendered = render("{{ReadFile \"key.pub\" | b64enc}}", &json!({}));
    assert_eq!(rendered.unwrap(), "c3NoLXJzYSBBQUFBCg==");
}

#[test]
fn calls_blocks_defined_in_another_file() {
    let mut template = Template::parse(
        "cm.yml",
        "{{template \"who\" .}} {{template \"more.tpl\"}}",
        &functions(),
    )
    .unwrap();
    let library =
        "{{define \"who\"}}{{.name | upper}}{{end}}all\n{{define \"bad\"}}\n{{div 1 0}}{{end}}";
    template.define("more.tpl", library).unwrap();
    let render = |data: Value| template.render(&data, &RenderOptions::default());
    assert_eq!(render(json!({"name": "a"})).unwrap(), "A all\n");
    let error = render(json!({"name": 1})).unwrap_err();
    assert_eq!((error.name.as_str(), error.line), ("more.tpl", 1));
}
