//! Tests how response bodies are read, counted and captured.

use std::sync::{Arc, Mutex};

use kperf_engine::{
    config::EngineConfig,
    phase_result::counter,
    request::{ExchangeKind, Outcomes, Source, SourceFactory, Template},
};

use crate::{
    RepeatingSource, assert_all_succeeded, closed_loop,
    misbehaving_server::{LIST, Options},
    repeat, run_with, run_with_config, template,
};

/// A source with one template, and the outcomes that it receives.
fn observing_source(template: Template) -> (SourceFactory, Arc<Mutex<Vec<Outcomes>>>) {
    let observed = Arc::new(Mutex::new(Vec::new()));
    let shared = Arc::clone(&observed);
    let source: SourceFactory = Arc::new(move |_| {
        Ok(Box::new(RepeatingSource {
            templates: vec![template.clone()],
            observed: Some(Arc::clone(&shared)),
            remaining: u64::MAX,
        }) as Box<dyn Source>)
    });
    (source, observed)
}

fn capturing(path: &'static str, pointers: &[&str]) -> Template {
    let mut template = template(path);
    template.capture = pointers.iter().map(ToString::to_string).collect();
    template
}

#[test]
fn counts_compressed_and_uncompressed_bytes() {
    for http1 in [false, true] {
        let options = Options {
            http1,
            ..Options::default()
        };
        let (source, observed) = observing_source(capturing("/gzip", &["/metadata/continue"]));
        let (result, _) = run_with(options, 1, &closed_loop(50, 5), &source);
        assert_all_succeeded(&result, 50);
        let series = &result.series[0];
        let uncompressed_bytes = 50 * LIST.len() as u64;
        assert_eq!(
            series.counters[counter::UNCOMPRESSED_BYTES],
            uncompressed_bytes
        );
        assert!(series.received_bytes > 0);
        assert!(series.received_bytes * 10 < uncompressed_bytes);
        // The source may not have received the last outcomes.
        let observed = observed.lock().unwrap();
        assert!(!observed.is_empty());
        for outcomes in observed.iter() {
            let captured = r#"["next"]"#.repeat(outcomes.count as usize);
            assert_eq!(outcomes.arena, captured.as_bytes());
        }

        let plain = |config: &mut EngineConfig| config.gzip = false;
        let source = repeat(vec![template("/gzip")]);
        let (result, _) = run_with_config(options, 1, plain, &closed_loop(50, 5), &source);
        assert_all_succeeded(&result, 50);
        let series = &result.series[0];
        assert_eq!(series.received_bytes, uncompressed_bytes);
        assert_eq!(
            series.counters[counter::UNCOMPRESSED_BYTES],
            uncompressed_bytes
        );
    }
}

#[test]
fn decodes_gzip_compressed_watch() {
    let mut watch = template("/watch-gzip");
    watch.kind = ExchangeKind::WatchList;
    let (result, _) = run_with(
        Options::default(),
        1,
        &closed_loop(5, 1),
        &repeat(vec![watch]),
    );
    assert_all_succeeded(&result, 5);
    assert_eq!(result.series[0].counters[counter::WATCH_EVENTS], 10);
}

/// 300 clients each capture a value at the start of a 1 MB list; they must not buffer 300 MB.
#[cfg(target_os = "linux")]
#[test]
fn capture_does_not_buffer_response_bodies() {
    /// Peak memory of this process.
    fn peak_mebibytes() -> u64 {
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        let line = status.lines().find(|line| line.starts_with("VmHWM:"));
        let kibibytes = line.unwrap().split_whitespace().nth(1).unwrap();
        kibibytes.parse::<u64>().unwrap() >> 10
    }
    // Other tests raise the peak too, so the test runs itself alone in a child process.
    const CHILD_VARIABLE: &str = "KPERF_TEST_CHILD";
    if std::env::var_os(CHILD_VARIABLE).is_none() {
        let output = std::process::Command::new(std::env::current_exe().unwrap())
            .args(["--exact", std::thread::current().name().unwrap()])
            .env(CHILD_VARIABLE, "1")
            .output()
            .unwrap();
        let log = [output.stdout, output.stderr].concat();
        let log = String::from_utf8_lossy(&log);
        assert!(log.contains(" 1 passed;"), "{log}");
        return;
    }
    let (source, observed) = observing_source(capturing("/list", &["/metadata/continue"]));
    let before = peak_mebibytes();
    let (result, _) = run_with(Options::default(), 4, &closed_loop(600, 300), &source);
    let grown = peak_mebibytes() - before;
    assert_all_succeeded(&result, 600);
    assert!(
        observed.lock().unwrap()[0]
            .arena
            .starts_with(br#"["next"]"#)
    );
    assert!(grown < 150, "peak memory grew by {grown} MiB");
}

/// A captured value that is too large becomes null, so that it cannot fill the memory of a plugin.
#[test]
fn oversized_captured_values_become_null() {
    let (source, observed) = observing_source(capturing("/list", &["/items", "/metadata"]));
    let (result, _) = run_with(Options::default(), 2, &closed_loop(200, 50), &source);
    assert_all_succeeded(&result, 200);
    let observed = observed.lock().unwrap();
    let per_response = r#"[null,{"continue":"next"}]"#;
    for outcomes in observed.iter() {
        let expected = per_response.repeat(outcomes.count as usize);
        assert!(
            outcomes.arena == expected.as_bytes(),
            "{}",
            outcomes.arena.len()
        );
    }
}
