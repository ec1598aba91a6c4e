//! Edge cases that the captured outputs do not cover.

use net_tool::{ErrorClass, Exit, Metric, Output, Tool, ToolError};
use netperf::{TcpRr, TcpStream};

fn output(stdout: &str, args: &str) -> Output {
    Output {
        stdout: stdout.to_owned(),
        exit: Exit::Code(0),
        args: args.split_whitespace().map(str::to_owned).collect(),
        ..Output::default()
    }
}

fn value(metrics: &[Metric], name: &str) -> Option<f64> {
    let metric = metrics.iter().find(|metric| metric.name == name);
    metric.map(|metric| metric.value)
}

fn error_class(result: Result<Vec<Metric>, ToolError>) -> Option<ErrorClass> {
    result.err().map(|error| error.class)
}

const ROW: &str = "16384  131072 1        1       2.00     49641.47   \n";

#[test]
fn default_table_without_second_row_is_reported_as_truncated() {
    assert_eq!(
        error_class(TcpRr::parse(&output(ROW, ""))),
        Some(ErrorClass::Truncated)
    );
    let complete = format!("{ROW}16384  131072\n");
    assert!(TcpRr::parse(&output(&complete, "")).is_ok());
}

#[test]
fn derives_latency_from_transaction_rate_only_without_burst_mode() {
    let complete = format!("{ROW}16384  131072\n");
    for (args, derived) in [
        ("-t TCP_RR -P 0", true),
        ("-P 0 -- -b 4", false),
        ("", false),
    ] {
        let metrics = TcpRr::parse(&output(&complete, args)).unwrap();
        let latency = value(&metrics, "latency_mean_seconds");
        assert_eq!(latency.is_some(), derived, "{args}");
    }
}

#[test]
fn omits_unmeasured_values() {
    let text = "THROUGHPUT=10.00\nTHROUGHPUT_UNITS=Trans/s\nMIN_LATENCY=-1\nMEAN_LATENCY=-nan\nLOCAL_CPU_UTIL=-1.00\n\
                LOCAL_TRANSPORT_RETRANS=-1\nREMOTE_TRANSPORT_RETRANS=3\n";
    let metrics = TcpRr::parse(&output(text, "")).unwrap();
    let names: Vec<_> = metrics.iter().map(|metric| metric.name.as_str()).collect();
    assert_eq!(names, ["transaction_rate_per_second", "retransmits"]);
    assert_eq!(value(&metrics, "retransmits"), Some(3.0));
}

#[test]
fn rejects_invalid_key_value_output() {
    for (text, expected) in [
        (
            "THROUGHPUT=10,5\nTHROUGHPUT_UNITS=Trans/s\n",
            ErrorClass::Malformed,
        ),
        (
            "THROUGHPUT=-10\nTHROUGHPUT_UNITS=Trans/s\n",
            ErrorClass::Malformed,
        ),
        (
            "THROUGHPUT=0.00\nTHROUGHPUT_UNITS=Trans/s\n",
            ErrorClass::NoData,
        ),
        ("THROUGHPUT=1\nTHROUGHPUT=2\n", ErrorClass::Malformed),
        ("THROUGHPUT=1\n", ErrorClass::Malformed),
        (
            "THROUGHPUT=1\nTHROUGHPUT_UNITS=10^6bits/s\n",
            ErrorClass::Malformed,
        ),
        (
            "THROUGHPUT=1\nTHROUGHPUT_UNITS=Trans/s\nPROTOCOL=UDP\n",
            ErrorClass::Malformed,
        ),
        (
            "THROUGHPUT=1\nTHROUGHPUT_UNITS=Trans/s",
            ErrorClass::Truncated,
        ),
    ] {
        assert_eq!(
            error_class(TcpRr::parse(&output(text, ""))),
            Some(expected),
            "{text}"
        );
    }
}

#[test]
fn uses_transaction_rate_when_throughput_is_in_bits() {
    let text = "THROUGHPUT=0.46\nTHROUGHPUT_UNITS=10^6bits/s\nTRANSACTION_RATE=57122.887\n";
    let metrics = TcpRr::parse(&output(text, "")).unwrap();
    assert_eq!(
        value(&metrics, "transaction_rate_per_second"),
        Some(57_122.887)
    );
}

#[test]
fn missing_requested_output_field_is_reported_as_truncated() {
    let text = "THROUGHPUT=1\nTHROUGHPUT_UNITS=Trans/s\n";
    let args = "-t TCP_RR -- -k THROUGHPUT,THROUGHPUT_UNITS,PROTOCOL";
    assert_eq!(
        error_class(TcpRr::parse(&output(text, args))),
        Some(ErrorClass::Truncated)
    );
    // netperf omits selectors that it does not know.
    let args = "-t TCP_RR -- -k THROUGHPUT,THROUGHPUT_UNITS,NO_SUCH";
    assert!(TcpRr::parse(&output(text, args)).is_ok());
}

/// Editors may drop the final newline, and a truncated last value must still be detected.
#[test]
fn detects_last_value_truncated_before_decimal_point() {
    let args = "-t TCP_RR -- -k THROUGHPUT_UNITS,THROUGHPUT";
    for (end, expected) in [("156", Some(ErrorClass::Truncated)), ("15647.25", None)] {
        let text = format!("THROUGHPUT_UNITS=Trans/s\nTHROUGHPUT={end}");
        assert_eq!(
            error_class(TcpRr::parse(&output(&text, args))),
            expected,
            "{end}"
        );
    }
}

#[test]
fn headerless_output_takes_unit_and_columns_from_arguments() {
    let row = "131072  16384  16384    2.00        1.50   \n";
    for (args, bits) in [
        ("-P 0", 1.5e6),
        ("-P 0 -f g", 1.5e9),
        ("-P 0 -f M", 1.5 * 8.0 * 1_048_576.0),
        ("", 1.5e6),
    ] {
        let metrics = TcpStream::parse(&output(row, args)).unwrap();
        assert_eq!(
            value(&metrics, "bandwidth_bits_per_second"),
            Some(bits),
            "{args}"
        );
    }
    let args = "-P 0 -- -o THROUGHPUT,THROUGHPUT_UNITS,ELAPSED_TIME";
    let metrics = TcpStream::parse(&output("2,10^9bits/s,1.00\n", args)).unwrap();
    assert_eq!(value(&metrics, "bandwidth_bits_per_second"), Some(2e9));
    // Too few values, and values that neither headers nor arguments identify.
    assert!(TcpStream::parse(&output("2,10^9bits/s\n", args)).is_err());
    assert!(TcpStream::parse(&output("2,10^9bits/s,1.00\n", "")).is_err());
}

#[test]
fn five_selected_columns_are_not_mistaken_for_default_table() {
    let args = "-P 0 -- -O ELAPSED_TIME,LOCAL_SEND_SIZE,LOCAL_TRANSPORT_RETRANS,REMOTE_TRANSPORT_RETRANS,THROUGHPUT";
    let metrics = TcpStream::parse(&output("1.00 16384 2 0 7.5\n", args)).unwrap();
    assert_eq!(value(&metrics, "bandwidth_bits_per_second"), Some(7.5e6));
    assert_eq!(value(&metrics, "retransmits"), Some(2.0));
}

#[test]
fn rejects_results_with_nonzero_exit_code() {
    let mut failed = output("THROUGHPUT=1\nTHROUGHPUT_UNITS=Trans/s\n", "");
    failed.exit = Exit::Code(1);
    failed.stderr = "netperf: something new\n".to_owned();
    let error = TcpRr::parse(&failed).unwrap_err();
    assert_eq!(error.class, ErrorClass::Malformed);
    assert!(error.message.contains("something new"));
}
