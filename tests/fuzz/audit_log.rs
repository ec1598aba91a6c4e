//! Fuzzes audit log replay: arbitrary bytes are either rejected or replayed to the end.
#![no_main]

use kperf_sdk::testing;
use libfuzzer_sys::fuzz_target;
use replay::Replay;
use serde_json::json;

fuzz_target!(|log: &[u8]| {
    testing::reset();
    testing::file("audit.log", log);
    let config = json!({"log": "audit.log", "writes": true, "namespaces": {"a*": "b*"}});
    let Ok(generator) = testing::open::<Replay>(config) else {
        return;
    };
    let (mut scheduled, mut sent) = (0, 0);
    loop {
        let times = generator
            .schedule(256)
            .expect("scheduling should succeed for an accepted log");
        let (batch, is_done) = generator
            .next(256)
            .expect("generating requests should succeed for an accepted log");
        let responses: Vec<_> = batch.iter().map(|request| request.answered(200)).collect();
        generator
            .observe(&responses)
            .expect("observing responses should succeed");
        scheduled += times.len();
        sent += batch.len();
        if is_done && times.is_empty() {
            break;
        }
    }
    assert_eq!(
        scheduled, sent,
        "every request should have a scheduled time"
    );
});
