use super::*;

fn split(chunks: &[&[u8]], max_bytes: usize) -> Result<Vec<String>, LineTooLong> {
    let mut lines = LineSplitter::new(max_bytes);
    let mut out = Vec::new();
    for chunk in chunks {
        lines.feed::<LineTooLong>(chunk, |line| {
            out.push(String::from_utf8(line.to_vec()).unwrap());
            Ok(())
        })?;
    }
    Ok(out)
}

#[test]
fn lines_are_independent_of_chunk_boundaries() {
    let text = b"one\ntwo\r\n\n\nthree\nrest";
    let whole = split(&[text], 100).unwrap();
    assert_eq!(whole, ["one", "two\r", "three"]);
    for i in 0..=text.len() {
        for j in i..=text.len() {
            assert_eq!(
                split(&[&text[..i], &text[i..j], &text[j..]], 100),
                Ok(whole.clone())
            );
        }
    }
    let bytes: Vec<&[u8]> = text.chunks(1).collect();
    assert_eq!(split(&bytes, 100), Ok(whole));
}

#[test]
fn enforces_length_limit_on_incomplete_lines() {
    assert_eq!(split(&[b"12345\n"], 5), Ok(vec!["12345".into()]));
    assert_eq!(split(&[b"123456\n"], 5), Err(LineTooLong));
    assert_eq!(split(&[b"123", b"456"], 5), Err(LineTooLong));
}

#[test]
fn callback_error_stops_line_splitting() {
    let mut lines = LineSplitter::new(100);
    let mut calls = 0;
    let result: Result<(), LineTooLong> = lines.feed(b"a\nb\nc\n", |_| {
        calls += 1;
        if calls == 2 { Err(LineTooLong) } else { Ok(()) }
    });
    assert!(result.is_err());
    assert_eq!(calls, 2);
}
