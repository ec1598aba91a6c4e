//! Checks that the registry and the sources have the same metrics and finding codes.

use std::sync::LazyLock;

use kperf_tests::repo_root;

use super::{
    model::{FINDINGS, Location, metrics, to_pattern},
    source_scan::{Emitted, Kind, read_sources, scan},
};

/// An entry of the registry, for one of the directories that report it.
struct Registered {
    kind: Kind,
    pattern: String,
    directory: &'static str,
    /// The unit or the severities. Empty if any value is valid.
    attributes: &'static [String],
}

static REGISTERED: LazyLock<Vec<Registered>> = LazyLock::new(|| {
    let mut registered = Vec::new();
    let mut add = |kind, name: &str, directories: &'static [String], attributes| {
        registered.extend(directories.iter().map(|directory| Registered {
            kind,
            pattern: to_pattern(name),
            directory,
            attributes,
        }));
    };
    for metric in metrics().filter(|metric| !metric.is_in(Location::Series)) {
        add(
            Kind::Metric,
            metric.name(),
            metric.by(),
            metric.entry.unit.as_slice(),
        );
    }
    for section in FINDINGS.iter() {
        for finding in &section.findings {
            add(Kind::Finding, &finding.code, &section.by, &finding.severity);
        }
    }
    registered
});

impl Registered {
    fn is_reported_by(&self, path: &str) -> bool {
        // `host/src/plugins` is not the directory `plugins`.
        let mut directories = path.split('/').take_while(|name| *name != "src");
        directories.any(|name| name == self.directory)
    }

    fn describes(&self, emitted: &Emitted) -> bool {
        let name = match emitted.kind {
            // As in the host, which normalises the names of a benchmark's metrics.
            Kind::Metric => emitted.name.replace('-', "_"),
            Kind::Finding => emitted.name.clone(),
        };
        self.kind == emitted.kind && self.pattern == name && self.is_reported_by(&emitted.path)
    }

    /// True if the sources complete a code such as `plugin/*` to this one.
    fn specialises(&self, emitted: &Emitted, sources: &[(String, String)]) -> bool {
        let prefix = emitted.name.strip_suffix("/*");
        let Some((family, code)) = self.pattern.split_once('/') else {
            return false;
        };
        let literal = format!("\"{code}\"");
        prefix == Some(family)
            && sources
                .iter()
                .any(|(path, text)| self.is_reported_by(path) && text.contains(&literal))
    }
}

fn differences(sources: &[(String, String)]) -> Vec<String> {
    let (emitted, mut differences) = scan(sources);
    for emitted in &emitted {
        let Emitted {
            kind,
            path,
            name,
            attribute,
        } = emitted;
        let Some(registered) = REGISTERED.iter().find(|entry| entry.describes(emitted)) else {
            differences.push(format!("{path}: {kind:?} `{name}` is not registered"));
            continue;
        };
        let expected = registered.attributes;
        if let Some(attribute) = attribute
            && !expected.is_empty()
            && !expected.contains(attribute)
        {
            differences.push(format!(
                "{path}: `{name}` has `{attribute}`, but is registered with {expected:?}"
            ));
        }
    }
    for entry in REGISTERED.iter() {
        let is_emitted = |emitted| entry.describes(emitted) || entry.specialises(emitted, sources);
        if !emitted.iter().any(is_emitted) {
            let Registered {
                kind,
                pattern,
                directory,
                ..
            } = entry;
            differences.push(format!(
                "{kind:?} `{pattern}` is registered, but no source in `{directory}` emits it"
            ));
        }
    }
    differences
}

#[test]
fn registry_matches_the_sources() {
    let differences = differences(&read_sources(&repo_root()));
    assert!(
        differences.is_empty(),
        "docs/metrics_and_findings/ differs from the sources:\n{}",
        differences.join("\n")
    );
}

#[test]
fn detects_unregistered_changed_and_unused_entries() {
    let path = "plugins/benchmarks/incident/src/lib.rs";
    let source = r#"
        const CODE: &str = "brand-new";
        fn run(dynamic: &str) {
            // findings::info("in-a-comment", "");
            findings::info(CODE, "");
            findings::error("late-end", "");
            for (name, value) in [("incident_begin", 1.0), ("incident_middle", 2.0)] {
                run::report_metric(name, value, "minutes", &[]);
            }
            run::report_distribution(dynamic, &[], &[]);
        }
        #[cfg(test)]
        mod tests { fn test() { findings::info("in-a-test", ""); } }
    "#;
    let differences = differences(&[(path.to_owned(), source.to_owned())]);
    let mentions = |text: &str| differences.iter().any(|line| line.contains(text));
    for expected in [
        "Finding `brand-new` is not registered",
        "Metric `incident_middle` is not registered",
        "`late-end` has `error`",
        "`incident_begin` has `minutes`",
        "cannot determine the names of `dynamic`",
        "Metric `incident_end` is registered, but no source",
        "Finding `command-ended` is registered, but no source",
    ] {
        assert!(mentions(expected), "{expected}");
    }
    for unexpected in [
        "in-a-comment",
        "in-a-test",
        "`incident_begin` is registered",
    ] {
        assert!(!mentions(unexpected), "{unexpected}");
    }
}
