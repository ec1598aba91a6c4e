use super::*;

fn identity() -> RunIdentity {
    RunIdentity {
        benchmark: "iperf3_tcp".to_owned(),
        variants: vec![String::new()],
        samples: 2,
        selection: Selection::default(),
        workers: 2,
        plans: vec!["iperf3 -s; iperf3 -c h -t 1".to_owned()],
    }
}

fn record(sample: u32) -> TaskRecord {
    let mut record = TaskRecord::pending(TaskKey {
        client: "a".to_owned(),
        server: "b".to_owned(),
        path: "pod".to_owned(),
        variant: String::new(),
        sample,
    });
    record.finish(TaskState::Done, None);
    record.stdout = "{\n}".to_owned();
    record
}

#[test]
fn reopen_restores_entries_and_drops_partial_line() {
    let directory = tempfile::tempdir().unwrap();
    let mut journal = Journal::open(directory.path(), &identity(), 7).unwrap();
    journal.record_workers(&[]).unwrap();
    journal.record_end(&record(1)).unwrap();
    drop(journal);
    let path = directory.path().join(JOURNAL_FILE);
    let mut file = OpenOptions::new().append(true).open(&path).unwrap();
    file.write_all(br#"{"ended":{"key":{"client":"a""#).unwrap();
    drop(file);
    let mut journal = Journal::open(directory.path(), &identity(), 7).unwrap();
    assert_eq!(journal.ended_tasks, [record(1)]);
    assert_eq!(journal.workers.as_deref(), Some(&[][..]));
    journal.record_end(&record(2)).unwrap();
    drop(journal);
    let journal = Journal::open(directory.path(), &identity(), 7).unwrap();
    assert_eq!(journal.ended_tasks, [record(1), record(2)]);
}

#[test]
fn open_fails_if_journal_is_locked_corrupt_or_from_another_run() {
    let directory = tempfile::tempdir().unwrap();
    let journal = Journal::open(directory.path(), &identity(), 7).unwrap();
    let error = Journal::open(directory.path(), &identity(), 7).unwrap_err();
    assert!(
        error.to_string().contains("another orchestrator"),
        "{error}"
    );
    drop(journal);
    let mut other = identity();
    other.samples = 3;
    let error = Journal::open(directory.path(), &other, 7).unwrap_err();
    assert!(error.to_string().contains("another run"), "{error}");
    let mut other = identity();
    other.plans = vec!["iperf3 -s; iperf3 -c h -t 2".to_owned()];
    let error = Journal::open(directory.path(), &other, 7).unwrap_err();
    assert!(error.to_string().contains("-t 1`"), "{error}");
    std::fs::write(directory.path().join(JOURNAL_FILE), "{}\n").unwrap();
    let error = Journal::open(directory.path(), &identity(), 7).unwrap_err();
    assert!(error.to_string().contains("line 1"), "{error}");
}

#[test]
fn time_counted_towards_deadline_survives_crash_and_resets_after_clean_exit() {
    let directory = tempfile::tempdir().unwrap();
    let open = |now| Journal::open(directory.path(), &identity(), now).unwrap();
    assert_eq!(open(6).started_unix_ms, 6);
    let mut journal = open(1_000);
    assert_eq!(journal.started_unix_ms, 1_000);
    journal.record_workers(&[]).unwrap();
    let ended = record(1);
    journal
        .record_state(&ended.key, TaskState::Running, 1_200)
        .unwrap();
    drop(journal);
    // The hour without an orchestrator does not count. 200 ms were used, even after several crashes.
    assert_eq!(open(3_600_000).started_unix_ms, 3_600_000 - 200);
    let mut journal = open(7_200_000);
    assert_eq!(journal.started_unix_ms, 7_200_000 - 200);
    let mut ended = record(1);
    ended.ended_unix_ms = Some(7_200_300);
    journal.record_end(&ended).unwrap();
    drop(journal);
    let mut journal = open(9_000_000);
    assert_eq!(journal.started_unix_ms, 9_000_000 - 500);
    journal.record_pause().unwrap();
    drop(journal);
    assert_eq!(open(9_900_000).started_unix_ms, 9_900_000);
}
