use super::*;

#[test]
fn plain_text_is_not_escaped() {
    for plain in [
        "load p50",
        "regression: overall latency +12.0 % and 2 more (3 runs before, 3 after)",
        "the server's limit?",
        "a client-side rate limit (at 6.5 objects/s)",
        "-",
    ] {
        assert_eq!(markdown(plain), plain);
    }
}

#[test]
fn wraps_potential_markup_in_code_spans() {
    for (text, expected) in [
        (
            "![i](http://h/i) <b>fine</b>",
            "`![i](http://h/i)` `<b>fine</b>`",
        ),
        ("ask @team of #1, :tada:", "ask `@team` of `#1`, `:tada`:"),
        (
            "(a=1,b=2): x=f(y), (g(z)).",
            "(`a=1,b=2`): `x=f(y)`, (`g(z)`).",
        ),
        (
            "www.example.com **x** _y_",
            "`www.example.com` `**x**` `_y_`",
        ),
        ("GH-1 --max-retries a/b", "`GH-1` `--max-retries` `a/b`"),
        ("a|b", "`a`\\|`b`"),
        ("a\\|b", "`a\\`\\|`b`"),
        ("a`b ``c", "```a`b``` ``` ``c ```"),
        ("a\n\n# b", "a `#` b"),
    ] {
        assert_eq!(markdown(text), expected);
    }
}
