//! Fuzzes parsing arbitrary text as a load profile, a runner group and a configuration.
#![no_main]

use std::path::Path;

use kperf_host::input::profile;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &str| {
    let file = Path::new("profile.yaml");
    if let Ok(read) = profile::parse(text, file, true)
        && let Ok(resolved) = read.profile.resolve()
    {
        // Runners receive a re-serialised copy of the parsed profile, so it must round-trip.
        let written = read.profile.to_yaml(&resolved).expect("a resolved profile should serialise");
        if let Err(error) = profile::parse(&written, file, false) {
            panic!("{error}\n{written}");
        }
    }
    let _ = profile::group(text, file, false);
    let _ = profile::yaml_value(text);
});
