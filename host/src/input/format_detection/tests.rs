use super::*;

#[test]
fn detects_top_level_keys_and_log_lines() {
    let text = "{{$n := 1}}\n# a: b\nname: x\n  inner: y\n\"steps\":\n- phases: z\n{{if $n}}\ntuningSets:\n{{end}}\n";
    assert_eq!(top_level_keys(text), ["name", "steps", "tuningSets"]);
    assert!(is_trace_line("0.5 GET /api/v1/pods 1") && !is_trace_line("a GET b"));
    assert!(is_audit_event(
        r#""message": "{\"auditID\":\"a\",\"requestURI\":\"/a\"}","#
    ));
    assert!(is_aks_header(r#"TimeGenerated,"AuditId",Stage,RequestUri"#));
    assert!(!is_aks_header(r#"{"AuditId":"a","RequestUri":"/a"}"#));
    assert_eq!(top_level_keys("{\"jobs\": []}"), ["jobs"]);
    assert_eq!(
        top_level_keys("{name: x, steps: [{name: y}]}\n"),
        ["name", "steps"]
    );
    assert_eq!(top_level_keys("{\"a\": 1}\n{\"b\": 1}\n"), ["a"]);
    for prefix in ["\n", "\": 1}\n", "1}\n\n", "# a\n"] {
        assert_eq!(
            top_level_keys(&format!("{prefix}{{\"b\": 1}}\n{{\"b\": 2}}\n")),
            ["b"],
            "{prefix}"
        );
    }
}

#[test]
fn format_plugins_constant_lists_every_plugin_declaring_a_file_format() {
    let mut plugins = Plugins::with_memory(256).unwrap();
    let mut declaring: Vec<&str> = kperf_plugins::all()
        .iter()
        .map(|builtin| builtin.name)
        .filter(|name| {
            let plugin = plugins.load(name).unwrap();
            !declared_formats(&plugin).is_empty()
        })
        .collect();
    declaring.sort_unstable();
    let mut listed = FORMAT_PLUGINS;
    listed.sort_unstable();
    assert_eq!(declaring, listed);
}
