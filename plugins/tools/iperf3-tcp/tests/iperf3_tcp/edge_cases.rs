//! Edge cases that the captured outputs do not cover.

use iperf3_tcp::Iperf3Tcp;
use net_tool::{ErrorClass, Exit, Metric, Output, Tool, ToolError};

fn parse(stdout: &str) -> Result<Vec<Metric>, ToolError> {
    Iperf3Tcp::parse(&Output {
        stdout: stdout.to_owned(),
        exit: Exit::Code(0),
        ..Output::default()
    })
}

fn value(metrics: &[Metric], name: &str) -> Option<f64> {
    let metric = metrics.iter().find(|metric| metric.name == name);
    metric.map(|metric| metric.value)
}

fn document(end: &str) -> String {
    format!("{{\"start\": {{\"test_start\": {{\"duration\": 2}}}}, \"end\": {end}}}\n")
}

const RECEIVED: &str = r#""sum_received": {"seconds": 2, "bytes": 1000, "bits_per_second": 4000}"#;

#[test]
fn parses_result_with_only_receiver_totals() {
    let metrics = parse(&document(&format!("{{{RECEIVED}}}"))).unwrap();
    let names: Vec<_> = metrics.iter().map(|metric| metric.name.as_str()).collect();
    let expected = [
        "bandwidth_bits_per_second",
        "received_bytes",
        "duration_seconds",
    ];
    assert_eq!(names, expected);
}

#[test]
fn omits_retransmits_when_iperf3_does_not_report_them() {
    for retransmits in ["", r#", "retransmits": -1"#] {
        let sent = format!(
            r#""sum_sent": {{"seconds": 2, "bytes": 1000, "bits_per_second": 4000{retransmits}}}"#
        );
        let metrics = parse(&document(&format!("{{{RECEIVED}, {sent}}}"))).unwrap();
        assert_eq!(value(&metrics, "sent_bytes"), Some(1_000.0));
        assert_eq!(value(&metrics, "retransmits"), None);
    }
}

#[test]
fn parses_single_udp_summary_of_old_iperf3_versions() {
    let sum = r#"{"sum": {"seconds": 2, "bytes": 1000, "bits_per_second": 4000, "jitter_ms": 5,
                  "lost_packets": 1, "packets": 4, "lost_percent": 25}}"#;
    let metrics = parse(&document(&sum.replace('\n', " "))).unwrap();
    assert_eq!(
        value(&metrics, "sent_bandwidth_bits_per_second"),
        Some(4_000.0)
    );
    assert_eq!(value(&metrics, "bandwidth_bits_per_second"), Some(3_000.0));
    assert_eq!(value(&metrics, "jitter_seconds"), Some(0.005));
    assert_eq!(value(&metrics, "lost_ratio"), Some(0.25));
    assert_eq!(value(&metrics, "received_bytes"), None);
}

#[test]
fn rejects_inconsistent_or_empty_totals() {
    for (end, expected) in [
        (
            r#"{"sum_received": {"seconds": 2, "bytes": 1000, "bits_per_second": 5000}}"#,
            ErrorClass::Malformed,
        ),
        (
            r#"{"sum_received": {"seconds": 2, "bytes": -1000, "bits_per_second": -4000}}"#,
            ErrorClass::Malformed,
        ),
        (
            r#"{"sum_received": {"seconds": 0, "bytes": 1000, "bits_per_second": 4000}}"#,
            ErrorClass::Malformed,
        ),
        (
            r#"{"sum_received": {"seconds": 1e999, "bytes": 1, "bits_per_second": 1}}"#,
            ErrorClass::Malformed,
        ),
        (
            r#"{"sum_received": {"seconds": 1, "bytes": 1000, "bits_per_second": 8000}}"#,
            ErrorClass::Interrupted,
        ),
        (
            r#"{"sum_received": {"seconds": 2, "bytes": 0, "bits_per_second": 0}}"#,
            ErrorClass::NoData,
        ),
        ("{}", ErrorClass::NoData),
        (r#"{"sum_received": "2"}"#, ErrorClass::Malformed),
    ] {
        let error = parse(&document(end)).unwrap_err();
        assert_eq!(error.class, expected, "{end}: {error}");
    }
}

#[test]
fn classifies_error_messages_across_iperf3_versions() {
    for (message, expected) in [
        (
            "unable to connect to server: No route to host",
            ErrorClass::ConnectionRefused,
        ),
        (
            "control socket has closed unexpectedly",
            ErrorClass::ConnectionLost,
        ),
        (
            "unable to receive control message: Bad file descriptor",
            ErrorClass::ConnectionLost,
        ),
        (
            "unable to connect to server: Name or service not known",
            ErrorClass::HostUnresolved,
        ),
        ("something new", ErrorClass::Malformed),
    ] {
        let text =
            format!("{{\"start\": {{}}, \"end\": {{{RECEIVED}}}, \"error\": \"{message}\"}}\n");
        let error = parse(&text).unwrap_err();
        assert_eq!((error.class, error.message.as_str()), (expected, message));
    }
}

#[test]
fn json_output_requires_exactly_one_complete_result() {
    let start = "{\"event\":\"start\",\"data\":{\"test_start\":{\"duration\":2}}}\n";
    let end = format!("{{\"event\":\"end\",\"data\":{{{RECEIVED}}}}}\n");
    let full = document(&format!("{{{RECEIVED}}}"));
    assert!(parse(&format!("{start}{end}")).is_ok());
    // --json-stream-full
    assert!(parse(&format!("{start}{end}{full}")).is_ok());
    let class = |text: &str| parse(text).unwrap_err().class;
    assert_eq!(class(start), ErrorClass::Truncated);
    assert_eq!(class(&end), ErrorClass::Truncated);
    assert_eq!(class(&format!("{start}{end}{end}")), ErrorClass::Malformed);
    // Some builds of 3.16 and 3.17 print the same result twice; two different results are an error.
    assert_eq!(parse(&format!("{full}{full}")), parse(&full));
    let other = full.replace("1000", "2000").replace("4000", "8000");
    assert!(parse(&other).is_ok());
    assert_eq!(class(&format!("{full}{other}")), ErrorClass::Malformed);
    assert_eq!(class(&full.repeat(3)), ErrorClass::Malformed);
}

#[test]
fn byte_units_in_text_output_are_1024_based() {
    let text = "Connecting to host h, port 5201\n- - - - - -\n\
                [  5]   0.00-2.00   sec  3.00 MBytes  1.50 MBytes/sec    7             sender\n\
                [  5]   0.00-2.00   sec  3.00 MBytes  1.50 MBytes/sec                  receiver\n\niperf Done.\n";
    let metrics = parse(text).unwrap();
    let bits = 1.5 * 8.0 * 1_048_576.0;
    assert_eq!(value(&metrics, "bandwidth_bits_per_second"), Some(bits));
    assert_eq!(value(&metrics, "retransmits"), Some(7.0));
    let commas = text.replace("1.50", "1,50");
    assert_eq!(parse(&commas).unwrap_err().class, ErrorClass::Malformed);
}

#[test]
fn parses_rtt_from_streams_without_sender_boolean_field() {
    let end =
        |us: u32| format!(r#"{{{RECEIVED}, "streams": [{{"sender": {{"mean_rtt": {us}}}}}]}}"#);
    let mean = |us| value(&parse(&document(&end(us))).unwrap(), "rtt_mean_seconds");
    assert_eq!((mean(250), mean(0)), (Some(0.000_25), None));
}

#[test]
fn finds_text_totals_despite_prefixes_and_server_output() {
    let text = "Connecting to host h, port 5201\n\
                [SUM]   0.00-1.00   sec  1.00 MBytes  8.39 Mbits/sec    0\n- - - - - -\n\
                [SUM]   1.00-2.00   sec  1.00 MBytes  8.39 Mbits/sec    0\n- - - - - -\n\
                [  5]   0.00-2.00   sec  1.00 MBytes  4.00 Mbits/sec         receiver\n\
                [  7]   0.00-2.00   sec  1.00 MBytes  4.00 Mbits/sec         receiver\n\
                [SUM]   0.00-2.00   sec  2.00 MBytes  8.00 Mbits/sec         receiver\n\niperf Done.\n";
    let with_prefix = |prefix: &str| {
        let lines: Vec<_> = text.lines().map(|line| [prefix, line].concat()).collect();
        lines.join("\n")
    };
    let with_server_output =
        |server: &str| text.replace("iperf Done.", &format!("{server}\niperf Done."));
    for text in [
        text.to_owned(),
        with_prefix("Mon Mar  2 09:00:00 2026 "),
        with_prefix("run [1]:  "),
        with_server_output(
            "Server output:\nServer listening on 5201\n[SUM] 0.00-2.00 sec 1 MBytes 4 Mbits/sec receiver",
        ),
        with_server_output(&format!(
            "Server JSON output:\n{}",
            document(&format!("{{{RECEIVED}}}"))
        )),
    ] {
        let metrics = parse(&text).unwrap();
        assert_eq!(
            value(&metrics, "bandwidth_bits_per_second"),
            Some(8e6),
            "{text}"
        );
        assert!(parse(&format!("{text}\n{text}")).is_err(), "{text}");
    }
    let result = parse("09:00:00 iperf3: error - unable to connect to server: Connection refused");
    assert_eq!(result.unwrap_err().class, ErrorClass::ConnectionRefused);
}

#[test]
fn server_that_only_sent_is_not_a_test_without_data() {
    let sum = |bytes: u32| {
        format!(
            r#"{{"seconds": 2, "bytes": {bytes}, "bits_per_second": {}}}"#,
            4 * bytes
        )
    };
    let end = format!(
        r#"{{"sum_sent": {}, "sum_received": {}}}"#,
        sum(1000),
        sum(0)
    );
    for (connection, class) in [
        ("accepted_connection", ErrorClass::Malformed),
        ("connecting_to", ErrorClass::NoData),
    ] {
        let start =
            format!(r#"{{"{connection}": {{}}, "test_start": {{"duration": 2, "reverse": 1}}}}"#);
        let error = parse(&format!(r#"{{"start": {start}, "end": {end}}}"#)).unwrap_err();
        assert_eq!(error.class, class, "{error:?}");
    }
}
