//! Fuzzes parsing arbitrary text as a load profile, a runner group and a configuration.
#![no_main]

use std::path::Path;

use kperf_input::{overrides::Overrides, profile};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &str| {
    let file = Path::new("profile.yaml");
    if let Ok(parsed) = profile::parse(text, file, true)
        && let Ok(resolved) = parsed.profile.resolve()
    {
        // Runners receive a re-serialised copy of the parsed profile, so it must round-trip.
        let yaml = parsed
            .profile
            .to_yaml(&resolved)
            .expect("a resolved profile should serialise");
        if let Err(error) = profile::parse(&yaml, file, false) {
            panic!("{error}\n{yaml}");
        }
    }
    let _ = profile::parse_group(text, file, false, &Overrides::default());
    let _ = profile::yaml_to_json(text);
});
