//! Errors, missing keys, functions and limits.

use go_template::{Arity, Functions, MissingKey, RenderOptions, Template, TemplateError};
use serde_json::{Value, json};

fn render_with(text: &str, data: &Value, options: &RenderOptions) -> Result<String, String> {
    let mut functions = Functions::new();
    functions.insert("double", Arity::exactly(1), |arguments| {
        match &arguments[0] {
            Value::Number(number) => Ok(json!(number.as_i64().unwrap_or(0) * 2)),
            other => Err(format!("{other} is not a number")),
        }
    });
    Template::parse("density.yaml", text, &functions)
        .and_then(|template| template.render(data, options))
        .map_err(|error| error.to_string())
}

fn render(text: &str, data: &Value) -> Result<String, String> {
    render_with(text, data, &RenderOptions::default())
}

#[test]
fn errors_report_position_and_cause() {
    let data = json!({"n": 1, "name": "a", "list": []});
    for (text, message) in [
        (
            "a\nb\n  größe: {{foo 1}}",
            "density.yaml:3:12: function \"foo\" not defined",
        ),
        (
            "{{call .f}}",
            "density.yaml:1:3: function \"call\" of Go's templates is not supported",
        ),
        ("{{$x}}", "density.yaml:1:3: undefined variable \"$x\""),
        (
            "{{if .n}}\nx",
            "density.yaml:2:2: unexpected end of the template in if: {{end}} is missing",
        ),
        ("x\n{{end}}", "density.yaml:2:1: unexpected {{end}}"),
        ("{{.n", "density.yaml:1:3: unclosed action: }} is missing"),
        ("{{\"a}}", "density.yaml:1:3: unterminated quoted string"),
        ("{{break}}", "density.yaml:1:3: {{break}} outside {{range}}"),
        (
            "{{.name.first}}",
            "density.yaml:1:3: can't evaluate field first in type string",
        ),
        (
            "{{lt 1 \"a\"}}",
            "density.yaml:1:3: error calling lt: incompatible types for comparison: int and string",
        ),
        (
            "{{index .list 2}}",
            "density.yaml:1:3: error calling index: index out of range: 2",
        ),
        (
            "{{len}}",
            "density.yaml:1:3: wrong number of args for len: want 1 got 0",
        ),
        (
            "{{double \"x\"}}",
            "density.yaml:1:3: error calling double: \"x\" is not a number",
        ),
        (
            "{{double}}",
            "density.yaml:1:3: wrong number of args for double: want 1 got 0",
        ),
        (
            "{{template \"x\"}}",
            "density.yaml:1:12: template \"x\" not defined",
        ),
        (
            "{{.n | printf \"%*d\" 3}}",
            "density.yaml:1:8: error calling printf: '*' in a format string is not supported: \"%*d\"",
        ),
    ] {
        assert_eq!(render(text, &data).unwrap_err(), message);
    }
    let error = Template::parse("a", "\n {{foo}}", &Functions::new()).unwrap_err();
    let expected = TemplateError {
        name: "a".to_owned(),
        line: 2,
        column: 4,
        message: "function \"foo\" not defined".to_owned(),
    };
    assert_eq!(error, expected);
}

#[test]
fn missing_key_option_controls_output_and_errors() {
    let data = json!({"a": {}, "null": null});
    let render_in_mode = |missing_key, text: &str| {
        let options = RenderOptions {
            missing_key,
            ..RenderOptions::default()
        };
        render_with(text, &data, &options)
    };
    let text = "{{.a.b}}|{{.c}}|{{.null}}|{{if .c}}x{{else}}y{{end}}";
    let no_value = "<no value>|<no value>|<no value>|y";
    assert_eq!(render_in_mode(MissingKey::NoValue, text).unwrap(), no_value);
    assert_eq!(render_in_mode(MissingKey::Empty, text).unwrap(), "|||y");
    let error = |text| render_in_mode(MissingKey::Error, text).unwrap_err();
    assert_eq!(error(text), "density.yaml:1:3: .a.b has no value");
    assert_eq!(
        error("{{if .c}}{{end}}"),
        "density.yaml:1:6: .c has no value"
    );
    assert_eq!(
        error("{{$x := .a}}{{$x.b.c}}"),
        "density.yaml:1:15: $x.b has no value"
    );
    assert_eq!(
        render_in_mode(MissingKey::Error, "{{.null}}").unwrap(),
        "<no value>"
    );
}

#[test]
fn reports_positions_of_printed_missing_values() {
    let text = "{{.a}}\n{{if .b}}{{end}}{{range .c}}{{end}}{{range 2}} {{$.d.e}}{{end}}{{printf \"%v\" .f}}";
    let template = Template::parse("t", text, &Functions::new()).unwrap();
    let rendered = template
        .render_reporting_missing(&json!({}), &RenderOptions::default())
        .unwrap();
    let missing: Vec<_> = rendered
        .missing
        .iter()
        .map(|missing| (missing.line, missing.column, missing.expression.as_str()))
        .collect();
    assert_eq!(missing, [(1, 3, ".a"), (2, 50, "$.d.e"), (2, 78, ".f")]);
}

#[test]
fn registered_functions_are_callable_and_override_builtins() {
    let mut functions = Functions::new();
    functions.insert("len", Arity::at_least(0), |arguments| Ok(json!(arguments)));
    let template = Template::parse("t", "{{len 1 \"a\"}} {{.x | len 2}}", &functions).unwrap();
    let text = template.render(&json!({"x": true}), &RenderOptions::default());
    assert_eq!(text.unwrap(), "[1 a] [2 true]");
    assert_eq!(
        render("{{double .n}} {{.n | double | double}}", &json!({"n": 21})).unwrap(),
        "42 84"
    );
}

#[test]
fn hostile_templates_hit_resource_limits() {
    let small = RenderOptions {
        max_output_bytes: 1_000,
        max_steps: 10_000,
        ..RenderOptions::default()
    };
    let deep = |open: &str, close: &str| format!("{}{}", open.repeat(5_000), close.repeat(5_000));
    for (text, message) in [
        (
            "{{range 1000000000}}x{{end}}".to_owned(),
            "rendered output exceeds the limit of 1000 bytes",
        ),
        (
            "{{range 1000000000}}{{end}}".to_owned(),
            "exceeds the limit of 10000 steps",
        ),
        (
            "{{define \"a\"}}{{template \"a\"}}{{end}}{{template \"a\"}}".to_owned(),
            "nested deeper than 200 levels",
        ),
        (
            "{{define \"a\"}}{{template \"a\"}}{{template \"a\"}}{{end}}{{template \"a\"}}"
                .to_owned(),
            "nested deeper",
        ),
        (
            "{{template \"density.yaml\"}}".to_owned(),
            "nested deeper than 200 levels",
        ),
        (
            "{{printf \"%900000d\" 1}}".to_owned(),
            "string exceeds the limit of 1000 bytes",
        ),
        (
            "{{printf \"%9000000d\" 1}}".to_owned(),
            "width or precision exceeds the limit of 1000000",
        ),
        (
            "{{$x := \"aaaaaaaaaaaaaaaa\"}}{{range 100}}{{$x = print $x $x}}{{end}}".to_owned(),
            "string exceeds the limit of 1000 bytes",
        ),
        (deep("{{if 1}}", "{{end}}"), "nested deeper than 100 levels"),
        (deep("{{if 1}}{{else ", "{{end}}"), "{{else {{"),
        (
            format!("{{{{if 1}}}}{}{{{{end}}}}", "{{else if 1}}".repeat(5_000)),
            "nested deeper than 100 levels",
        ),
        (
            format!("{{{{{}1{}}}}}", "(".repeat(5_000), ")".repeat(5_000)),
            "nested deeper than 100 levels",
        ),
    ] {
        let error = render_with(&text, &json!({}), &small).unwrap_err();
        let start: String = text.chars().take(60).collect();
        let expected = if message == "{{else {{" {
            "unexpected"
        } else {
            message
        };
        assert!(error.contains(expected), "{start}: {error}");
    }
}

#[test]
fn maximum_nesting_depth_does_not_overflow_stack() {
    let nested = format!(
        "{}{}{}",
        "{{if 1}}".repeat(45),
        "{{((((.n))))}}",
        "{{end}}".repeat(45)
    );
    assert_eq!(render(&nested, &json!({"n": 1})).unwrap(), "1");
    let recursive = "{{define \"a\"}}{{with $x := .next}}{{(print (print 1))}}{{template \"a\" .}}{{end}}{{end}}{{template \"a\" .}}";
    let data = (0..90).fold(json!({}), |next, _| json!({"next": next, "n": 1}));
    assert_eq!(render(recursive, &data).unwrap(), "1".repeat(89));
}

/// A simple seeded random number generator for tests.
struct TestRng(u64);

impl TestRng {
    fn below(&mut self, count: usize) -> usize {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        ((self.0 >> 33) as usize) % count
    }
}

#[test]
fn fuzzed_templates_never_panic() {
    let table: Value = serde_json::from_str(include_str!("../go-text-template.json")).unwrap();
    let data = &table["data"];
    let templates: Vec<Vec<char>> = table["cases"]
        .as_array()
        .unwrap()
        .iter()
        .map(|case| case["template"].as_str().unwrap().chars().collect())
        .collect();
    let options = RenderOptions {
        max_steps: 2_000,
        max_output_bytes: 100_000,
        ..RenderOptions::default()
    };
    let special_chars: Vec<char> = "{}{}-.$|()\"'`\\:=,0x9é_ \n%*abf/".chars().collect();
    let mut rng = TestRng(7);
    let (mut rendered, mut rejected) = (0, 0);
    for _ in 0..40_000 {
        let mut text = templates[rng.below(templates.len())].clone();
        for _ in 0..=rng.below(3) {
            let index = rng.below(text.len() + 1);
            match rng.below(4) {
                0 if index < text.len() => {
                    text.remove(index);
                }
                1 => text.insert(index, special_chars[rng.below(special_chars.len())]),
                2 => text.truncate(index),
                _ => {
                    let other = &templates[rng.below(templates.len())];
                    let from = rng.below(other.len() + 1);
                    text.splice(index..index, other[from..].iter().copied());
                }
            }
        }
        let text: String = text.into_iter().collect();
        let result = Template::parse("t", &text, &Functions::new())
            .and_then(|template| template.render_reporting_missing(data, &options));
        match result {
            Ok(_) => rendered += 1,
            Err(error) => {
                assert!(error.line >= 1 && error.column >= 1 && !error.message.is_empty());
                rejected += 1;
            }
        }
    }
    assert!(
        rendered > 1_000 && rejected > 1_000,
        "{rendered} {rejected}"
    );
}
