use anyhow::anyhow;

use super::*;

#[test]
fn error_message_omits_repeated_causes() {
    let display = |error| {
        ExitError {
            exit: Exit::Failure,
            error,
        }
        .to_string()
    };
    assert_eq!(
        display(anyhow!("No such file").context("cannot read x: No such file")),
        "cannot read x: No such file"
    );
    assert_eq!(
        display(anyhow!("No such file").context("cannot read x")),
        "cannot read x\n  caused by: No such file"
    );
    assert_eq!(
        display(anyhow!("c").context("b: c").context("a")),
        "a\n  caused by: b: c"
    );
}

#[test]
fn combined_code_follows_documented_precedence() {
    let by_code = |code: u8| {
        let mut exits = Exit::TABLE.iter().map(|(exit, _)| *exit);
        exits.find(|exit| *exit as u8 == code).unwrap()
    };
    let order = [2, 5, 4, 1, 130, 7, 3, 6, 0].map(by_code);
    for (index, &higher) in order.iter().enumerate() {
        for &lower in &order[index..] {
            assert_eq!(higher.combine(lower), higher);
            assert_eq!(lower.combine(higher), higher);
        }
    }
}
