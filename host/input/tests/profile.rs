//! Golden file tests: next to each `profiles/<case>.yaml` is its expected normal form (`.norm`) or its expected errors
//! (`.err`).
//! `UPDATE_PROFILES=1 cargo test -p kperf-host --test profile` rewrites them; review the diff before committing
//! it.
#![allow(
    clippy::unwrap_used,
    clippy::panic,
    reason = "tests and their helpers fail by panicking"
)]

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use jiff::SignedDuration;
use kperf_engine::config::Pacing;
use kperf_input::overrides::Overrides;
use kperf_input::profile::{
    self, ContentType, CountOrAuto, KeyError, LoadSpec, PluginRef, Profile, ProfileError,
    ResolvedProfile,
};
use serde_json::json;

fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/profiles")
}

/// Runs a case. Returns the extension and the content of its golden file.
fn render_case(path: &Path) -> (&'static str, String) {
    let name = path.file_name().unwrap().to_str().unwrap();
    let lenient = name.ends_with(".lenient.yaml");
    let result = profile::read(path, lenient, &Overrides::default()).and_then(|mut parsed| {
        // The golden files have kperf's rules.
        parsed.profile.has_kperf_defaults = true;
        let resolved = parsed.profile.resolve()?;
        let warnings: String = parsed
            .warnings
            .iter()
            .map(ToString::to_string)
            .chain(resolved.warnings.iter().map(ToString::to_string))
            .map(|warning| format!("# warning: {warning}\n"))
            .collect();
        let yaml = parsed.profile.to_yaml(&resolved).unwrap();

        // The normal form must round-trip unchanged.
        let reparsed = profile::parse(&yaml, path, false)?.profile;
        let reparsed_resolved = reparsed.resolve()?;
        let configs = |profile: &Profile| -> Vec<_> {
            let entries = profile.specs.iter().flat_map(|spec| &spec.entries);
            entries
                .map(|entry| (entry.shares, entry.plugin.clone(), entry.config.clone()))
                .collect()
        };
        assert_eq!(configs(&parsed.profile), configs(&reparsed), "{name}");
        assert_eq!(
            reparsed.to_yaml(&reparsed_resolved).unwrap(),
            yaml,
            "{name}"
        );
        Ok(warnings + &yaml)
    });
    let prefix = format!("{}/", directory().display());
    match result {
        Ok(text) => ("norm", text.replace(&prefix, "")),
        Err(error) => ("err", format!("{error}\n").replace(&prefix, "")),
    }
}

#[test]
fn profiles_match_golden_files() {
    let mut cases: Vec<_> = fs::read_dir(directory())
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| {
            path.extension()
                .is_some_and(|extension| extension == "yaml")
        })
        .collect();
    cases.sort();
    assert!(cases.len() > 30);
    let mut mismatches = Vec::new();
    for path in cases {
        let (extension, text) = render_case(&path);
        let golden = path.with_extension(extension);
        let other = path.with_extension(if extension == "err" { "norm" } else { "err" });
        if std::env::var_os("UPDATE_PROFILES").is_some() {
            fs::write(&golden, &text).unwrap();
            let _ = fs::remove_file(&other);
        }
        if other.exists() || fs::read_to_string(&golden).ok().as_deref() != Some(&text) {
            mismatches.push(format!("{}\n{text}", golden.display()));
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}

#[test]
fn example_profiles_are_valid() {
    let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples/profiles");
    let mut count = 0;
    for entry in fs::read_dir(examples).unwrap() {
        let path = entry.unwrap().path();
        let profile = profile::read(&path, false, &Overrides::default())
            .unwrap_or_else(|error| panic!("{error}"))
            .profile;
        let resolved = profile.resolve().unwrap();
        assert!(resolved.warnings.is_empty(), "{}", path.display());
        count += 1;
    }
    assert!(count >= 5, "{count}");
}

fn one_spec(fields: &str) -> Profile {
    let text = format!("version: 1\nspecs:\n- {{{fields} requests: [{{shares: 1, plugin: x}}]}}\n");
    profile::parse(&text, Path::new("p.yaml"), false)
        .unwrap()
        .profile
}

fn with_flags(mut profile: Profile, flags: LoadSpec) -> Result<ResolvedProfile, ProfileError> {
    profile.flags = flags;
    profile.resolve()
}

#[test]
fn flags_override_profile_with_single_spec() {
    let profile = one_spec(
        "rate: 5, duration: 60, conns: 2, client: 3, contentType: protobuf, maxRetries: 1,",
    );
    let flags = LoadSpec {
        rate: Some(7.5),
        duration: Some(SignedDuration::from_millis(1500)),
        conns: Some(CountOrAuto::Fixed(4)),
        client: Some(CountOrAuto::Fixed(8)),
        content_type: Some(ContentType::Json),
        disable_http2: Some(true),
        max_retries: Some(9),
        ..LoadSpec::default()
    };
    let resolved = with_flags(profile, flags).unwrap();
    let phase = &resolved.phases[0];
    assert_eq!(
        (
            phase.pacing.clone(),
            phase.total,
            phase.clients,
            phase.max_retries
        ),
        (Pacing::new(7.5), None, 8, 9)
    );
    assert_eq!(phase.duration, Some(Duration::from_millis(1500)));
    assert_eq!(
        (
            resolved.conns,
            resolved.content_type,
            resolved.disable_http2
        ),
        (4, ContentType::Json, true)
    );
    assert!(resolved.warnings.is_empty());
}

#[test]
fn length_flag_replaces_the_other_length_of_the_file() {
    let duration = LoadSpec {
        duration: Some(SignedDuration::from_secs(60)),
        ..LoadSpec::default()
    };
    let total = LoadSpec {
        total: Some(9),
        ..LoadSpec::default()
    };
    for (fields, flags, expected) in [
        ("total: 7,", duration, (None, Some(Duration::from_secs(60)))),
        ("duration: 60,", total, (Some(9), None)),
    ] {
        let mut profile = one_spec(fields);
        profile.set_flags(flags);
        let resolved = profile.resolve().unwrap();
        let phase = &resolved.phases[0];
        assert_eq!((phase.total, phase.duration), expected);
        assert!(resolved.warnings.is_empty());
    }
}

#[test]
fn rejects_too_many_connections_and_clients() {
    let message = one_spec("conns: 4000000000, client: 4000000000,")
        .resolve()
        .unwrap_err()
        .to_string();
    for expected in [
        "conns must be at most 100000, but is 4000000000",
        "client must be at most 1000000, but is 4000000000",
    ] {
        assert!(message.contains(expected), "{message}");
    }
    let at_limit = one_spec("conns: 100000, client: 1000000,").resolve();
    assert_eq!(at_limit.unwrap().conns, 100_000);
}

#[test]
fn auto_conns_follow_from_the_clients() {
    for (keys, conns, clients) in [
        ("", 1, 1),
        ("client: 8,", 8, 8),
        ("client: 100,", 24, 100),
        ("client: 2000,", 60, 2000),
        ("rate: 5, client: 2,", 24, 2),
        ("rate: 5,", 24, profile::MAX_AUTO_CLIENTS),
    ] {
        let profile = one_spec(&format!("conns: auto, {keys}"));
        let resolved = profile.resolve().unwrap();
        let actual = (resolved.conns, resolved.phases[0].clients);
        assert_eq!(actual, (conns, clients), "{keys}");
        assert!(profile.to_yaml(&resolved).unwrap().contains("conns: auto"));
    }
}

#[test]
fn rejects_zero_counts_and_invalid_rates_in_flags() {
    let zeros = LoadSpec {
        conns: Some(CountOrAuto::Fixed(0)),
        client: Some(CountOrAuto::Fixed(0)),
        total: Some(0),
        ..LoadSpec::default()
    };
    let message = with_flags(one_spec("conns: 5,"), zeros)
        .unwrap_err()
        .to_string();
    for expected in [
        "--conns: conns requires > 0: 0",
        "--client: client requires > 0: 0",
        "--total: total requires > 0: 0 or duration > 0s: 0",
    ] {
        assert!(message.contains(expected), "{message}");
    }
    // Without a total, the duration from the file applies.
    let no_total = LoadSpec {
        total: Some(0),
        ..LoadSpec::default()
    };
    let resolved = with_flags(one_spec("total: 5, duration: 60,"), no_total).unwrap();
    assert_eq!(
        (resolved.phases[0].total, resolved.phases[0].duration),
        (None, Some(Duration::from_secs(60)))
    );
    for rate in [-1.0, f64::NAN, f64::INFINITY] {
        let flags = LoadSpec {
            rate: Some(rate),
            ..LoadSpec::default()
        };
        let message = with_flags(one_spec(""), flags).unwrap_err().to_string();
        assert!(message.contains("--rate: rate requires >= 0"), "{message}");
    }
}

#[test]
fn rejects_flag_overrides_with_multiple_specs() {
    let path = directory().join("later-spec-total-and-duration.yaml");
    let profile = profile::read(&path, false, &Overrides::default())
        .unwrap()
        .profile;
    let flags = LoadSpec {
        client: Some(CountOrAuto::Fixed(1)),
        ..LoadSpec::default()
    };
    let message = with_flags(profile, flags).unwrap_err().to_string();
    assert!(
        message.contains("CLI flag overrides are not allowed when config has multiple specs"),
        "{message}"
    );
}

fn key_error(profile: &Profile, entry: usize, pointer: &str) -> String {
    let error: ProfileError = profile.key_errors(
        &profile.specs[0].entries[entry],
        [KeyError {
            pointer: pointer.into(),
            message: "is wrong".into(),
        }],
    );
    error.to_string()
}

#[test]
fn plugin_config_errors_point_to_profile_line_and_column() {
    let text = "\
version: 1
spec:
  requests:
    - shares: 1
      staleList:
        version: v1
        seletor: a
    - shares: 1
      plugin: ./mine.wasm
      config:
        list:
          - a
          - {0: x, \"a/b\": y}
";
    // Numeric keys are rejected in configurations.
    assert!(profile::parse(text, Path::new("p.yaml"), false).is_err());
    let text = text.replace("0: x", "\"0\": x");
    let profile = profile::parse(&text, Path::new("p.yaml"), false)
        .unwrap()
        .profile;
    for (entry, pointer, expected) in [
        (0, "", "p.yaml:5:7: spec.requests[0].staleList: is wrong"),
        (
            0,
            "/version",
            "p.yaml:6:9: spec.requests[0].staleList.version: is wrong",
        ),
        // The plugin reports the current key name, but the file uses the legacy name.
        (
            0,
            "/selector",
            "p.yaml:7:9: spec.requests[0].staleList.seletor: is wrong",
        ),
        // A missing key is reported at its parent.
        (
            0,
            "/resource",
            "p.yaml:5:7: spec.requests[0].staleList.resource: is wrong",
        ),
        (
            1,
            "/list/1",
            "p.yaml:13:13: spec.requests[1].config.list[1]: is wrong",
        ),
        (
            1,
            "/list/1/0",
            "p.yaml:13:14: spec.requests[1].config.list[1].0: is wrong",
        ),
        (
            1,
            "/list/1/a~1b",
            "p.yaml:13:22: spec.requests[1].config.list[1][\"a/b\"]: is wrong",
        ),
    ] {
        assert_eq!(key_error(&profile, entry, pointer), expected);
    }
    assert_eq!(
        profile.location("spec.requests[1]"),
        "p.yaml:8:7: spec.requests[1]"
    );
}

#[test]
fn errors_for_profile_built_from_flags_have_no_line_numbers() {
    let profile = Profile::for_plugin("quorum_list", Some(json!({"limit": 1})));
    assert!(!profile.is_from_file());
    assert_eq!(key_error(&profile, 0, "/limit"), "limit: is wrong");
    assert_eq!(key_error(&profile, 0, ""), "configuration: is wrong");
    let resolved = profile.resolve().unwrap();
    assert_eq!((resolved.conns, resolved.phases[0].total), (1, Some(1000)));
    assert_eq!(profile.specs[0].entries[0].plugin.name(), "quorum_list");
}

#[test]
fn plugin_paths_are_relative_to_the_profile() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("local"), "").unwrap();
    let path = directory.path().join("p.yaml");
    fs::write(
        &path,
        "version: 1\nspecs: [{requests: [{shares: 1, plugin: ./a.wasm}, {shares: 1, plugin: local}, {shares: 1, plugin: /b.wasm}, {shares: 1, plugin: patch}]}]\n",
    )
    .unwrap();
    let profile = profile::read(&path, false, &Overrides::default())
        .unwrap()
        .profile;
    let plugins: Vec<_> = profile.specs[0]
        .entries
        .iter()
        .map(|entry| entry.plugin.clone())
        .collect();
    assert_eq!(
        plugins,
        [
            PluginRef::Path(directory.path().join("./a.wasm")),
            PluginRef::Name("local".into()),
            PluginRef::Path("/b.wasm".into()),
            PluginRef::Name("patch".into()),
        ]
    );
}

#[test]
fn reports_unreadable_files_and_accepts_bom() {
    let message = profile::read(Path::new("nowhere.yaml"), false, &Overrides::default())
        .unwrap_err()
        .to_string();
    assert!(
        message.starts_with("nowhere.yaml: cannot be read: "),
        "{message}"
    );
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("p.yaml");
    fs::write(&path, [0xff, 0xfe, 0]).unwrap();
    assert!(
        profile::read(&path, false, &Overrides::default())
            .unwrap_err()
            .to_string()
            .contains("p.yaml: is not UTF-16LE text: line 1 has an invalid byte")
    );
    fs::write(
        &path,
        "\u{feff}version: 1\r\nspecs:\r\n- requests: [{shares: 1, plugin: x}]\r\n",
    )
    .unwrap();
    assert_eq!(
        profile::read(&path, false, &Overrides::default())
            .unwrap()
            .profile
            .position("specs[0].requests"),
        Some((3, 3))
    );
}

#[test]
fn parses_configuration_as_yaml_or_json() {
    assert_eq!(
        profile::yaml_to_json("a: [1, {b: x}]").unwrap(),
        json!({"a": [1, {"b": "x"}]})
    );
    assert_eq!(
        profile::yaml_to_json("{\"a\": 1.5}").unwrap(),
        json!({"a": 1.5})
    );
    for text in ["a: [", "a: .nan", "1: 2", "a: !x y"] {
        assert!(profile::yaml_to_json(text).is_err(), "{text}");
    }
}
