use super::*;

fn rewritten(line: &str) -> String {
    normalise_args(line.split(' ').map(OsString::from))
        .iter()
        .map(|argument| argument.to_str().unwrap())
        .collect::<Vec<_>>()
        .join(" ")
}

#[test]
fn rewrites_kperf_verbosity_flags_and_space_separated_sim_value() {
    for (typed, expected) in [
        ("k -v=2 runner run --flat", "k -v runner run --flat"),
        ("k -v 5 runner run", "k -vv runner run"),
        ("k runner run -v 10 --flat", "k runner run -vvv --flat"),
        ("k runner run -v0", "k runner run"),
        ("k run -v=0 --sim", "k run --sim"),
        ("k -v 2 rg status", "k -v rg status"),
        ("k -v 3 bench x --total 5", "k -v bench x --total 5"),
        (
            "k run --sim nodes=5,pods=2 a.yaml",
            "k run --sim=nodes=5,pods=2 a.yaml",
        ),
    ] {
        assert_eq!(rewritten(typed), expected);
    }
}

#[test]
fn empty_argument_after_sim_flag_becomes_its_value() {
    assert_eq!(rewritten("k run --sim  a.yaml"), "k run --sim= a.yaml");
}

#[test]
fn leaves_other_arguments_unchanged() {
    for typed in [
        "k -v run --sim",
        "k -vv runner run",
        "k run -v --sim",
        "k run --sim -v",
        "k -v validate 5",
        "k run --sim a.yaml",
        "k run --sim --total 5",
        "k validate -v 5",
        "k run -v=x",
        "k run --rate 5 --total 10",
        "k run --total=1 --local=1 --keep=no -- --keep=true",
        "k",
    ] {
        assert_eq!(rewritten(typed), typed);
    }
}

#[test]
fn boolean_flags_accept_the_values_of_go() {
    for (typed, expected) in [
        ("k runner run --raw-data=false", "k runner run"),
        ("k runner run --raw-data=1", "k runner run --raw-data"),
        ("k run --keep --keep=F --plain=true", "k run --plain"),
        ("k rg result --wait=0", "k rg result --wait=false"),
        ("k bench x --eks=True", "k bench x --eks"),
    ] {
        assert_eq!(rewritten(typed), expected);
    }
}
