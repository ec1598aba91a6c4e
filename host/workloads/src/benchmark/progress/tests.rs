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

#[test]
fn bar_needs_a_total_and_count_follows_the_step() {
    let display = ProgressDisplay::new(false, WarningPrinter::default());
    let line = |step: &str, done: u64, total: u64| {
        display.set_step(step, done, total);
        display.state.lock().step_line(true).unwrap()
    };
    assert_eq!(line("warm-up", 0, 0), "benchmark: warm-up");
    assert_eq!(
        line("backlog 17, ready", 13, 30),
        "benchmark [====      ] backlog 17, ready 13/30"
    );
    assert_eq!(line("churn", 9, 3), "benchmark [==========] churn 9/3");
}
