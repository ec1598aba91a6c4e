//! Tests how response bodies are read, counted and captured.

use std::sync::{Arc, Mutex};

use kperf_load::{
    plan::EngineConfig,
    request::{ExchangeKind, Outcomes, Source, SourceFactory, Template},
    result::counter,
};

use crate::{
    Repeat, assert_all_good, plan, repeat, run_changed, run_with,
    server::{LIST, Options},
    template,
};

/// A source with one template, and the outcomes that it receives.
fn heard(template: Template) -> (SourceFactory, Arc<Mutex<Vec<Outcomes>>>) {
    let heard = Arc::new(Mutex::new(Vec::new()));
    let shared = Arc::clone(&heard);
    let source: SourceFactory = Arc::new(move |_| {
        Ok(Box::new(Repeat {
            templates: vec![template.clone()],
            heard: Some(Arc::clone(&shared)),
            left: u64::MAX,
        }) as Box<dyn Source>)
    });
    (source, heard)
}

fn capturing(path: &'static str, pointers: &[&str]) -> Template {
    let mut template = template(path);
    template.capture = pointers.iter().map(ToString::to_string).collect();
    template
}

#[test]
fn compressed_bodies_are_counted_as_they_come_and_as_they_were() {
    for http1 in [false, true] {
        let options = Options {
            http1,
            ..Options::default()
        };
        let (source, heard) = heard(capturing("/gzip", &["/metadata/continue"]));
        let (result, _) = run_with(options, 1, &plan(50, 5), &source);
        assert_all_good(&result, 50);
        let series = &result.series[0];
        let text_bytes = 50 * LIST.len() as u64;
        assert_eq!(series.counters[counter::UNCOMPRESSED_BYTES], text_bytes);
        assert!(series.received_bytes > 0);
        assert!(series.received_bytes * 10 < text_bytes);
        // The source may not have received the last outcomes.
        let heard = heard.lock().unwrap();
        assert!(!heard.is_empty());
        for outcomes in heard.iter() {
            let captured = r#"["next"]"#.repeat(outcomes.count as usize);
            assert_eq!(outcomes.arena, captured.as_bytes());
        }

        let plain = |config: &mut EngineConfig| config.gzip = false;
        let source = repeat(vec![template("/gzip")]);
        let (result, _) = run_changed(options, 1, plain, &plan(50, 5), &source);
        assert_all_good(&result, 50);
        let series = &result.series[0];
        assert_eq!(series.received_bytes, text_bytes);
        assert_eq!(series.counters[counter::UNCOMPRESSED_BYTES], text_bytes);
    }
}

#[test]
fn a_compressed_watch_is_understood() {
    let mut watch = template("/watch-gzip");
    watch.kind = ExchangeKind::WatchList;
    let (result, _) = run_with(Options::default(), 1, &plan(5, 1), &repeat(vec![watch]));
    assert_all_good(&result, 5);
    assert_eq!(result.series[0].counters[counter::WATCH_EVENTS], 10);
}

/// 300 clients each capture a value at the start of a 1 MB list; they must not buffer 300 MB.
#[cfg(target_os = "linux")]
#[test]
fn captures_take_little_memory() {
    /// Peak memory of this process.
    fn peak_mebibytes() -> u64 {
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        let line = status.lines().find(|line| line.starts_with("VmHWM:"));
        let kibibytes = line.unwrap().split_whitespace().nth(1).unwrap();
        kibibytes.parse::<u64>().unwrap() >> 10
    }
    let (source, heard) = heard(capturing("/list", &["/metadata/continue"]));
    let before = peak_mebibytes();
    let (result, _) = run_with(Options::default(), 4, &plan(600, 300), &source);
    let grown = peak_mebibytes() - before;
    assert_all_good(&result, 600);
    assert!(heard.lock().unwrap()[0].arena.starts_with(br#"["next"]"#));
    assert!(grown < 150, "peak memory grew by {grown} MiB");
}

/// A captured value that is too large becomes null, so that it cannot fill the memory of a plugin.
#[test]
fn what_a_source_hears_at_once_is_bounded() {
    let (source, heard) = heard(capturing("/list", &["/items", "/metadata"]));
    let (result, _) = run_with(Options::default(), 2, &plan(200, 50), &source);
    assert_all_good(&result, 200);
    let heard = heard.lock().unwrap();
    let one = r#"[null,{"continue":"next"}]"#;
    for outcomes in heard.iter() {
        let all = one.repeat(outcomes.count as usize);
        assert!(outcomes.arena == all.as_bytes(), "{}", outcomes.arena.len());
    }
}
