use super::*;
use crate::testing;
use std::io::Write;

#[test]
fn output_is_discarded_unless_finished() {
    testing::reset();
    let mut output = Output::open("report").unwrap();
    write!(output, "half").unwrap();
    drop(output);
    assert_eq!(testing::sink("report"), None);
    let large = vec![7; 3 * CHUNK_BYTES + 5];
    write("report", &large).unwrap();
    assert_eq!(testing::sink("report"), Some(large));
}

#[test]
fn non_2xx_responses_become_failures() {
    testing::reset();
    testing::answer(202, b"");
    testing::answer(400, b"bad metric line");
    let delivery = Delivery::new("PUT", "/metrics/job/a")
        .body("a 1\n")
        .retried();
    assert_eq!(
        send("gateway", &delivery)
            .unwrap()
            .success()
            .unwrap()
            .status,
        202
    );
    let failure = send("gateway", &delivery).unwrap().success().unwrap_err();
    assert_eq!(failure.code, "refused");
    assert!(
        failure.message.contains("bad metric line"),
        "{}",
        failure.message
    );
    assert_eq!(testing::deliveries("gateway"), [delivery.clone(), delivery]);
}
