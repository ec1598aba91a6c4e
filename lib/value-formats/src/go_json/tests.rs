use super::*;

fn to_json<T: Serialize>(value: &T) -> String {
    let mut bytes = Vec::new();
    write(&mut bytes, value).unwrap();
    String::from_utf8(bytes).unwrap()
}

/// The expected values are the output of Go's `json.Marshal`.
#[test]
fn formats_floats_like_go() {
    for (value, text) in [
        (0.0, "0"),
        (1.0, "1"),
        (-0.5, "-0.5"),
        (0.1 + 0.2, "0.30000000000000004"),
        (0.001234567, "0.001234567"),
        (1e-6, "0.000001"),
        (9.99e-7, "9.99e-7"),
        (1e-9, "1e-9"),
        (1.5e-10, "1.5e-10"),
        (123_456_789.0, "123456789"),
        (1e20, "100000000000000000000"),
        (1e21, "1e+21"),
        (1.25e22, "1.25e+22"),
        (f64::MAX, "1.7976931348623157e+308"),
        (5e-324, "5e-324"),
    ] {
        assert_eq!(format_float(value), text);
    }
}

#[test]
fn seconds_preserve_nanosecond_precision() {
    assert_eq!(format_float(seconds(367_139_837)), "0.367139837");
    assert_eq!(format_float(seconds(60_000_000_001)), "60.000000001");
    assert_eq!(format_float(seconds(120)), "1.2e-7");
}

#[test]
fn escapes_strings_like_go() {
    assert_eq!(
        to_json(&"a?b=1&c=<d>\u{2028}\u{2029}\"\\\n\r\t\u{8}\u{c}\u{1f}\u{7f}é/"),
        "\"a?b=1\\u0026c=\\u003cd\\u003e\\u2028\\u2029\\\"\\\\\\n\\r\\t\\b\\f\\u001f\u{7f}é/\"\n"
    );
}

#[test]
fn indents_with_two_spaces_and_ends_with_newline() {
    let pairs: Vec<[f64; 2]> = vec![[0.0, 0.001], [1.0, 2.0]];
    assert_eq!(
        to_json(&pairs),
        "[\n  [\n    0,\n    0.001\n  ],\n  [\n    1,\n    2\n  ]\n]\n"
    );
    assert_eq!(to_json(&Vec::<u8>::new()), "[]\n");
}
