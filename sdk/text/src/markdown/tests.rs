use super::*;

#[test]
fn a_sentence_stays_as_it_is() {
    for plain in [
        "load p50",
        "regression: overall latency +12.0 % and 2 more (3 runs before, 3 after)",
        "-",
    ] {
        assert_eq!(markdown(plain), plain);
    }
}

#[test]
fn what_could_be_markup_is_code() {
    for (text, expected) in [
        (
            "![i](http://h/i) <b>fine</b>",
            "`![i](http://h/i)` `<b>fine</b>`",
        ),
        ("ask @team of #1, :tada:", "ask `@team` of `#1,` `:tada:`"),
        (
            "www.example.com **x** _y_",
            "`www.example.com` `**x**` `_y_`",
        ),
        ("a|b", "`a`\\|`b`"),
        ("a\\|b", "`a\\`\\|`b`"),
        ("a`b ``c", "```a`b``` ``` ``c ```"),
        ("a\n\n# b", "a `#` b"),
    ] {
        assert_eq!(markdown(text), expected);
    }
}
