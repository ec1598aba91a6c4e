use super::*;

const GETOPT: Grammar = Grammar {
    style: OptionStyle::Getopt,
    flags: NameList("J R json"),
    values: NameList("c t client"),
};

#[test]
fn parses_grouped_short_options_and_attached_values() {
    let args = ["-JRt5", "-c", "h", "--client=x", "--json", "w"].map(str::to_owned);
    let parsed = GETOPT.parse(&args).unwrap();
    assert_eq!(parsed.flags, ["J", "R", "json"]);
    assert_eq!(parsed.values, [("t", "5"), ("c", "h"), ("client", "x")]);
    assert_eq!(parsed.positionals, ["w"]);
    assert_eq!(parsed.option_values(&["c", "client"]), ["h", "x"]);
}

#[test]
fn rejects_unknown_and_malformed_options() {
    for line in [
        "-x",
        "--clien h",
        "--c h",
        "--",
        "-",
        "-c",
        "-t -J",
        "--json=x",
        "--=x",
        "-Jé",
    ] {
        let args: Vec<_> = line.split(' ').map(str::to_owned).collect();
        assert!(GETOPT.parse(&args).is_err(), "{line}");
    }
}
