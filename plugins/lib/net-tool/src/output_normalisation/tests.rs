use super::*;

#[test]
fn strips_kubectl_log_prefixes() {
    let plain = "{\n  \"a\": 1\n}\n";
    for text in [
        "2026-03-02T09:00:04.000000000Z {\n2026-03-02T09:00:04.000000001Z   \"a\": 1\n2026-03-02T09:00:05Z }\n",
        "[pod/iperf-x/iperf3] {\n[pod/iperf-x/iperf3]   \"a\": 1\n[pod/iperf-x/iperf3] }\n",
        "[pod/x/c] 2026-03-02T09:00:04Z {\n[pod/x/c] 2026-03-02T09:00:04Z   \"a\": 1\n[pod/x/c] 2026-03-02T09:00:04Z }\n",
        plain,
    ] {
        assert_eq!(normalise_output(text), plain);
    }
    let with_kubectl_message = "Defaulted container\n[pod/x/c] {\n[pod/x/c] }\n";
    assert_eq!(
        normalise_output(with_kubectl_message),
        "Defaulted container\n{\n}\n"
    );
    // Only some lines start with a timestamp, so the tool itself may have printed it.
    let tool_timestamps = "2026-03-02T09:00:04Z started\nConnecting\n";
    assert_eq!(normalise_output(tool_timestamps), tool_timestamps);
}

#[test]
fn replaces_nan_and_inf_with_null() {
    assert_eq!(
        normalise_output(r#"{"a": -nan, "b": [inf, -inf], "c": "x: nan", "info": 1}"#),
        r#"{"a": null, "b": [null, null], "c": "x: nan", "info": 1}"#
    );
}
