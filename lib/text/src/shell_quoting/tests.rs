use super::*;

#[test]
fn quoting_prevents_shell_injection() {
    for hostile in [
        "$(touch RAN)",
        "`touch RAN`",
        "x; touch RAN",
        "x' ; touch RAN ; '",
        "x\" ; touch RAN ; \"",
        "a && b | c > d",
        "~root/!! ^a^b",
        "*",
        "{a,b}",
        "",
        "=ls",
        "a\\",
        "ü ö",
    ] {
        let command = format!("add {} and more", flag("--allow", hostile));
        let words = shlex::split(&command).unwrap();
        assert_eq!(words, ["add", "--allow", hostile, "and", "more"]);
    }
}

#[test]
fn plain_values_are_not_quoted() {
    for plain in [
        "sh",
        "json=a/b.json",
        "https://h:1/x",
        "über.yaml",
        "50%",
        "a,b",
    ] {
        assert_eq!(shell_quote(plain), plain);
    }
    assert_eq!(flag("--output", "a b"), "--output 'a b'");
}

#[test]
fn value_with_leading_dash_is_joined_with_equals() {
    assert_eq!(flag("--allow", "--grant=*:*"), "--allow='--grant=*:*'");
}

#[test]
fn shell_quote_replaces_control_characters() {
    assert_eq!(
        shell_quote("a\ntouch RAN\0\u{3}\t\u{202e}"),
        "'a\u{fffd}touch RAN\u{fffd}\u{fffd}\u{fffd}\u{fffd}'"
    );
}
