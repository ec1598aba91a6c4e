use super::*;

#[test]
fn stderr_tail_retains_last_bytes() {
    let tail = Tail::new(4);
    tail.push(b"ab");
    tail.push(b"cde");
    assert_eq!(tail.text(), "bcde");
    tail.push(b"0123456789");
    assert_eq!(tail.text(), "6789");
}

#[test]
fn stderr_tail_omits_rust_backtrace_hint() {
    let tail = Tail::new(1000);
    tail.push(b"thread panicked at src/lib.rs:1:1:\nout of luck\n");
    tail.push(b"note: run with `RUST_BACKTRACE=1` environment variable to display a backtrace\n");
    assert_eq!(
        tail.text(),
        "thread panicked at src/lib.rs:1:1:\nout of luck"
    );
}
