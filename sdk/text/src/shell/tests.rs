use super::*;

#[test]
fn a_shell_reads_what_was_meant_and_runs_nothing() {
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
fn ordinary_values_stay_as_they_are() {
    for plain in [
        "sh",
        "json=a/b.json",
        "https://h:1/x",
        "über.yaml",
        "50%",
        "a,b",
    ] {
        assert_eq!(word(plain), plain);
    }
    assert_eq!(flag("--output", "a b"), "--output 'a b'");
}

#[test]
fn a_value_is_no_flag() {
    assert_eq!(flag("--allow", "--grant=*:*"), "--allow='--grant=*:*'");
}

#[test]
fn control_characters_do_not_reach_the_shell() {
    assert_eq!(
        word("a\ntouch RAN\0\u{3}\t\u{202e}"),
        "'a\u{fffd}touch RAN\u{fffd}\u{fffd}\u{fffd}\u{fffd}'"
    );
}
