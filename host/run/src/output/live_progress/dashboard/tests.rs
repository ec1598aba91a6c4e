use std::time::{Duration, SystemTime};

use kperf_engine::phase_result::{Counters, Series};
use ratatui::{Terminal, backend::TestBackend};

use super::*;

#[test]
fn dashboard_shows_progress_errors_and_messages() {
    let mut state = DashboardState {
        phase: "load".to_owned(),
        ..DashboardState::default()
    };
    let mut series = Series::empty("LIST pods");
    series.errors.insert("http/429".to_owned(), 7);
    for seconds in 1..4 {
        let summary = IntervalSummary {
            elapsed: Duration::from_secs(seconds),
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
            workflows: Vec::new(),
            counters: Counters::new(),
            in_flight: 0,
            max_send_lag: Duration::ZERO,
            sending: None,
            state: None,
        };
        state.record_interval(&interval, &summary);
    }
    state.set_server_status("10.0.0.1:6443", "1.50 cores");
    let mut terminal = Terminal::new(TestBackend::new(120, 40)).unwrap();
    let messages = ["stopping: once more".to_owned()];
    terminal.draw(|frame| state.draw(frame, &messages)).unwrap();
    let rendered = terminal.backend().to_string();
    for part in [
        "3 s, 300 requests sent",
        "21 http/429",
        "1 s: first http/429",
        "10.0.0.1:6443 1.50 cores",
        "stopping: once more",
        "p99",
        "3 s",
    ] {
        assert!(rendered.contains(part), "{part}: {rendered}");
    }
    // The legend is in the border, where it fits and covers no data.
    for (columns, rows) in [(80, 24), (200, 50)] {
        let mut terminal = Terminal::new(TestBackend::new(columns, rows)).unwrap();
        terminal.draw(|frame| state.draw(frame, &messages)).unwrap();
        let rendered = terminal.backend().to_string();
        let legend_lines = rendered.lines().filter(|line| line.contains("p99"));
        let frames: Vec<&str> = legend_lines.collect();
        assert!(
            frames.len() == 1 && frames[0].contains("┌Response time"),
            "{rendered}"
        );
    }
    // A tiny terminal must not cause a panic.
    let mut terminal = Terminal::new(TestBackend::new(1, 1)).unwrap();
    terminal.draw(|frame| state.draw(frame, &messages)).unwrap();
}

#[test]
fn header_wraps_on_narrow_terminal() {
    let state = DashboardState {
        phase: "load".to_owned(),
        length_label: "of 1000000 iterations".to_owned(),
        status: "120 s, 240000 requests sent, 100 in flight, 15 late in the last second, 17 dropped in the last second".to_owned(),
        ..DashboardState::default()
    };
    let mut terminal = Terminal::new(TestBackend::new(80, 24)).unwrap();
    terminal.draw(|frame| state.draw(frame, &[])).unwrap();
    let rendered = terminal.backend().to_string();
    assert!(
        rendered.contains("17 dropped in the last second"),
        "{rendered}"
    );
}
