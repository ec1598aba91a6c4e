use super::*;

#[test]
fn only_what_stands_at_the_edge_is_a_key() {
    let text = "{{$n := 1}}\n# a: b\nname: x\n  inner: y\n\"steps\":\n- phases: z\n{{if $n}}\ntuningSets:\n{{end}}\n";
    assert_eq!(keys(text), ["name", "steps", "tuningSets"]);
    assert!(is_trace("0.5 GET /api/v1/pods 1") && !is_trace("a GET b"));
    assert!(is_event(
        r#""message": "{\"auditID\":\"a\",\"requestURI\":\"/a\"}","#
    ));
    assert!(is_aks_header(r#"TimeGenerated,"AuditId",Stage,RequestUri"#));
    assert!(!is_aks_header(r#"{"AuditId":"a","RequestUri":"/a"}"#));
    assert_eq!(keys("{\"jobs\": []}"), ["jobs"]);
    assert_eq!(keys("{name: x, steps: [{name: y}]}\n"), ["name", "steps"]);
    assert_eq!(keys("{\"a\": 1}\n{\"b\": 1}\n"), ["a"]);
    for cut in ["\n", "\": 1}\n", "1}\n\n", "# a\n"] {
        assert_eq!(
            keys(&format!("{cut}{{\"b\": 1}}\n{{\"b\": 2}}\n")),
            ["b"],
            "{cut}"
        );
    }
}

#[test]
fn the_readers_are_those_that_say_so() {
    let mut plugins = Plugins::with_memory(256).unwrap();
    let mut readers: Vec<&str> = kperf_plugins::all()
        .iter()
        .map(|bundled| bundled.name)
        .filter(|name| {
            let plugin = plugins.load(name).unwrap();
            !recognised(&plugin).is_empty()
        })
        .collect();
    readers.sort_unstable();
    let mut known = READERS;
    known.sort_unstable();
    assert_eq!(readers, known);
}
