use std::time::Duration;

use super::*;

fn task(name: &str) -> Task {
    Task::for_name(Step::Schedule, "", name)
}

#[test]
fn pops_due_tasks_in_order_without_duplicates() {
    let mut queue = Queue::default();
    let now = Instant::now();
    let later = now + Duration::from_secs(1);
    queue.push(later, task("late"));
    queue.push(now, task("b"));
    queue.push(now, task("a"));
    queue.push(now, task("b"));
    let names: Vec<String> = std::iter::from_fn(|| queue.pop(now))
        .map(|task| task.name)
        .collect();
    assert_eq!(names, ["b", "a"]);
    assert_eq!(queue.next_deadline(), Some(later));
    // A task can be queued again after it has been popped.
    queue.push(now, task("b"));
    assert_eq!(queue.pop(now).unwrap().name, "b");
    assert_eq!(queue.pop(later).unwrap().name, "late");
}
