use super::*;

#[test]
fn step_progress_excludes_unfinished_bulk_actions() {
    let display = ProgressDisplay::new(true, WarningPrinter::default());
    let unfinished = Arc::new(AtomicU64::new(850));
    display.add_bulk("create pods [phase 0]", Arc::downgrade(&unfinished));
    display.set_step("create pods", 1000, 1000);
    assert_eq!(
        display.state.lock().lines(),
        ["benchmark: create pods 150/1000"]
    );
    display.set_step("churn", 3, 10);
    assert_eq!(display.state.lock().lines(), ["benchmark: churn 3/10"]);
    drop(unfinished);
    display.set_step("create pods", 1000, 1000);
    assert_eq!(
        display.state.lock().lines(),
        ["benchmark: create pods 1000/1000"]
    );
}
