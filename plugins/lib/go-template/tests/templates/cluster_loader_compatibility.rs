//! Compares our output with that of ClusterLoader2's own functions for the same templates and data, recorded in
//! `cluster-loader.json`.
//!
//! Not covered: `YamlQuote` of strings that start with a newline, which ClusterLoader2 alters by indenting them.

use std::sync::Arc;

use go_template::functions::cluster_loader;
use go_template::{Functions, RenderOptions, Template};
use serde_json::{Value, json};

fn functions(seed: u64) -> Functions {
    let read_file = |path: &str| match path {
        "a.yaml" => Ok("kind: Pod".to_owned()),
        other => Err(format!("file {other} not found")),
    };
    cluster_loader::functions(seed, Arc::new(read_file))
}

fn render(text: &str, data: &Value, functions: &Functions) -> Result<String, String> {
    Template::parse("case", text, functions)
        .and_then(|template| template.render(data, &RenderOptions::default()))
        .map_err(|error| error.to_string())
}

#[test]
fn output_matches_clusterloader2() {
    let table: Value = serde_json::from_str(include_str!("../cluster-loader.json")).unwrap();
    let functions = functions(1);
    let mut mismatches = Vec::new();
    for case in table["cases"].as_array().unwrap() {
        let text = case["template"].as_str().unwrap();
        let ours = render(text, &table["data"], &functions);
        let is_match = match (&ours, case["output"].as_str()) {
            (Ok(ours), Some(theirs)) if ours == theirs => true,
            // Our output may add quotes that ClusterLoader2's YAML parser does not need but others do. Both must parse
            // to the same value.
            (Ok(ours), Some(theirs)) if text.contains("YamlQuote (") => {
                let parse =
                    |text: &str| -> String { yaml::from_str(text.trim_end_matches('|')).unwrap() };
                parse(ours) == parse(theirs)
            }
            (Err(_), None) => true,
            _ => false,
        };
        if !is_match {
            mismatches.push(format!("{text:?}\n  ours:   {ours:?}\n  theirs: {case}"));
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}

#[test]
fn random_values_are_seeded_and_within_bounds() {
    let text = "{{range 200}}{{RandInt 3}} {{RandIntRange -2 2}} {{end}}{{RandData 40}}";
    let render_with_seed = |seed| render(text, &json!({}), &functions(seed)).unwrap();
    assert_eq!(render_with_seed(1), render_with_seed(1));
    assert_ne!(render_with_seed(1), render_with_seed(2));
    let text = render_with_seed(3);
    let numbers: Vec<i64> = text
        .split(' ')
        .filter_map(|word| word.parse().ok())
        .collect();
    assert_eq!(numbers.len(), 400);
    for pair in numbers.chunks(2) {
        assert!(
            (0..=3).contains(&pair[0]) && (-2..=2).contains(&pair[1]),
            "{pair:?}"
        );
    }
    for bound in [0, 3] {
        assert!(numbers.chunks(2).any(|pair| pair[0] == bound));
    }
    for bound in [-2, 2] {
        assert!(numbers.chunks(2).any(|pair| pair[1] == bound));
    }
    let data = text.rsplit(' ').next().unwrap();
    assert!(data.len() == 40 && data.chars().all(|c| c.is_ascii_alphanumeric()));
}

#[test]
fn include_file_uses_read_file_callback() {
    let functions = functions(1);
    let data = json!({"file": "a.yaml"});
    assert_eq!(
        render("{{IncludeFile .file}}", &data, &functions).unwrap(),
        "kind: Pod"
    );
    assert_eq!(
        render("{{IncludeEmbedFile \"a.yaml\"}}", &data, &functions).unwrap(),
        "kind: Pod"
    );
    assert_eq!(
        render("{{IncludeFile \"b\"}}", &data, &functions).unwrap_err(),
        "case:1:3: error calling IncludeFile: unable to read file: file b not found"
    );
}

#[test]
fn loop_function_enforces_length_and_execution_step_limits() {
    let error = render("{{Loop 1e12}}", &json!({}), &functions(1)).unwrap_err();
    assert!(error.contains("must be between 0 and"), "{error}");
    let error = render(
        "{{range 100}}{{len (Loop 4000000)}}{{end}}",
        &json!({}),
        &functions(1),
    );
    assert!(error.unwrap_err().contains("steps"));
}

#[test]
fn lists_variables_referenced_by_template() {
    let text = "{{$n := .Nodes}}{{range .Items}}{{$.Prefix.Long}}{{.Name | printf \"%d\" (AddInt $n .More)}}{{end}}";
    let template = Template::parse("t", text, &functions(1)).unwrap();
    let variables = template.variables([].iter());
    assert_eq!(
        Vec::from_iter(variables),
        ["Items", "More", "Name", "Nodes", "Prefix"]
    );
    // `qps` is a YAML key in the file, not a template variable.
    let text = "qps: {{index . \"Rate\"}}";
    let template = Template::parse("t", text, &functions(1)).unwrap();
    let candidates = ["Rate", "qps"].map(str::to_owned);
    assert_eq!(
        Vec::from_iter(template.variables(candidates.iter())),
        ["Rate"]
    );
}
