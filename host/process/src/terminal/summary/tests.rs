use super::*;

#[test]
fn result_agrees_with_every_exit_code() {
    use RunResult::{Completed, Error, Fail, Inconclusive, Pass};
    for &(exit, _) in Exit::TABLE {
        let allowed: &[RunResult] = match exit {
            Exit::Success => &[Completed, Pass],
            Exit::NotPassed => &[Fail, Inconclusive],
            _ => &[Error],
        };
        for kind in [Completed, Pass, Inconclusive, Fail, Error] {
            let result = reconcile(ResultLine::new(kind, ""), exit);
            assert!(allowed.contains(&result.kind), "{exit:?} {result:?}");
            assert!(
                result.kind == kind || !allowed.contains(&kind),
                "{exit:?} {result:?}"
            );
        }
    }
}
