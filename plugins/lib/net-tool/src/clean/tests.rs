use super::*;

#[test]
fn what_kubectl_puts_before_lines_is_taken_off() {
    let plain = "{\n  \"a\": 1\n}\n";
    for text in [
        "2026-03-02T09:00:04.000000000Z {\n2026-03-02T09:00:04.000000001Z   \"a\": 1\n2026-03-02T09:00:05Z }\n",
        "[pod/iperf-x/iperf3] {\n[pod/iperf-x/iperf3]   \"a\": 1\n[pod/iperf-x/iperf3] }\n",
        "[pod/x/c] 2026-03-02T09:00:04Z {\n[pod/x/c] 2026-03-02T09:00:04Z   \"a\": 1\n[pod/x/c] 2026-03-02T09:00:04Z }\n",
        plain,
    ] {
        assert_eq!(clean(text), plain);
    }
    let noted = "Defaulted container\n[pod/x/c] {\n[pod/x/c] }\n";
    assert_eq!(clean(noted), "Defaulted container\n{\n}\n");
    // Only some lines start with a timestamp, so the tool itself may have printed it.
    let own = "2026-03-02T09:00:04Z started\nConnecting\n";
    assert_eq!(clean(own), own);
}

#[test]
fn what_is_no_number_is_null() {
    assert_eq!(
        clean(r#"{"a": -nan, "b": [inf, -inf], "c": "x: nan", "info": 1}"#),
        r#"{"a": null, "b": [null, null], "c": "x: nan", "info": 1}"#
    );
}
