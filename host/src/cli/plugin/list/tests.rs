use super::*;

#[test]
fn broken_plugin_does_not_affect_other_rows() {
    let row = |name, wasm: &[u8]| Row {
        name,
        summary: "Lists",
        world: kperf_runtime::inspect(name, wasm).map(|inspection| inspection.world),
    };
    let quorum_list = kperf_plugins::find("quorum_list").unwrap().wasm();
    let rows = [row("broken", b""), row("quorum_list", &quorum_list)];
    let table = table(&rows);
    let lines: Vec<&str> = table.lines().collect();
    assert_eq!(lines.len(), 2);
    assert!(
        lines[0].starts_with("broken       cannot be loaded: "),
        "{table}"
    );
    assert!(lines[1].starts_with("quorum_list  0."), "{table}");
    assert!(rows[0].to_json()["error"].is_string());
    assert_eq!(rows[1].to_json()["world"], "generator");
}
