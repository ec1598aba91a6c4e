use std::time::{Duration, SystemTime};

use kperf_load::result::{Counters, Series};
use ratatui::{Terminal, backend::TestBackend};

use super::*;

#[test]
fn a_picture_has_what_happened() {
    let mut watched = Watched {
        phase: "load".to_owned(),
        ..Watched::default()
    };
    let mut series = Series::empty("LIST pods");
    series.errors.insert("http/429".to_owned(), 7);
    for seconds in 1..4 {
        let second = Second {
            at: Duration::from_secs(seconds),
            rate: 100.0,
            sent: 100,
            response_time: [2_000_000 * seconds].into_iter().collect(),
        };
        let interval = Interval {
            phase: "load".to_owned(),
            index: 0,
            start: SystemTime::UNIX_EPOCH,
            length: Duration::from_secs(1),
            series: vec![series.clone()],
            counters: Counters::new(),
            in_flight: 0,
        };
        watched.interval(&interval, &second);
    }
    watched.server("10.0.0.1:6443", "1.50 cores");
    let mut terminal = Terminal::new(TestBackend::new(120, 40)).unwrap();
    let said = ["stopping: once more".to_owned()];
    terminal.draw(|frame| watched.draw(frame, &said)).unwrap();
    let shown = terminal.backend().to_string();
    for part in [
        "3 s, 300 requests sent",
        "21 http/429",
        "1 s: first http/429",
        "10.0.0.1:6443 1.50 cores",
        "stopping: once more",
        "p99",
        "3 s",
    ] {
        assert!(shown.contains(part), "{part}: {shown}");
    }
    // The legend is in the border, where it fits and covers no data.
    for (columns, rows) in [(80, 24), (200, 50)] {
        let mut terminal = Terminal::new(TestBackend::new(columns, rows)).unwrap();
        terminal.draw(|frame| watched.draw(frame, &said)).unwrap();
        let shown = terminal.backend().to_string();
        let named = shown.lines().filter(|line| line.contains("p99"));
        let frames: Vec<&str> = named.collect();
        assert!(
            frames.len() == 1 && frames[0].contains("┌Response time"),
            "{shown}"
        );
    }
    // A tiny terminal must not cause a panic.
    let mut terminal = Terminal::new(TestBackend::new(1, 1)).unwrap();
    terminal.draw(|frame| watched.draw(frame, &said)).unwrap();
}
