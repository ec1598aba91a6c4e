//! Checks WIT compatibility ([`check`]) and builds the generated files ([`code_generation`]).
//!
//! [`check`] compares a release's WIT with the current WIT, package by package, under the rules in `wit/VERSIONING.md`. A
//! breaking change needs a minor version bump (major from 1.0), and an addition needs at least a patch bump. Parameter names,
//! documentation and item order are ignored; the order of fields and cases matters.

pub mod code_generation;
mod go_native_stubs;
mod optional_exports;
mod rustdoc;
mod signature;
mod typescript;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    path::Path,
};

pub use signature::{Item, Package, ReadError, Tree, Version, read};

/// One change that the versions do not allow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Package, for example `kperf:core`.
    pub package: String,
    /// Item within it, for example `logging/emit`; empty for the package itself.
    pub item: String,
    /// The change and how to fix it.
    pub message: String,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = if self.item.is_empty() { "" } else { " " };
        write!(
            f,
            "{}{separator}{}: {}",
            self.package, self.item, self.message
        )
    }
}

/// Reads both directories and compares them.
///
/// # Errors
/// Fails if either directory is not a WIT package with its dependencies under `deps/`.
pub fn check(released: &Path, current: &Path) -> Result<Vec<Finding>, ReadError> {
    Ok(compare(&read(released)?, &read(current)?))
}

/// Returns all findings, ordered by package and item.
#[must_use]
pub fn compare(released: &Tree, current: &Tree) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (name, old) in &released.packages {
        match current.packages.get(name) {
            Some(new) => compare_package(name, old, new, current, &mut findings),
            None => findings.push(Finding {
                package: name.clone(),
                item: String::new(),
                message: format!("was released as {} and has been removed", old.version),
            }),
        }
    }
    findings
}

/// The version bump between two versions of a package.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Bump {
    Downgrade,
    None,
    /// Additions are allowed.
    Patch,
    /// All changes are allowed.
    Breaking,
}

fn version_bump(old: &Version, new: &Version) -> Bump {
    let track = |v: &Version| {
        if v.major == 0 {
            (0, v.minor)
        } else {
            (v.major, 0)
        }
    };
    if (new.major, new.minor, new.patch) < (old.major, old.minor, old.patch) {
        Bump::Downgrade
    } else if track(old) != track(new) {
        Bump::Breaking
    } else if old == new {
        Bump::None
    } else {
        Bump::Patch
    }
}

fn compare_package(
    name: &str,
    old: &Package,
    new: &Package,
    current: &Tree,
    findings: &mut Vec<Finding>,
) {
    let mut report = |item: &str, message: String| {
        findings.push(Finding {
            package: name.to_owned(),
            item: item.to_owned(),
            message,
        });
    };
    let bump = version_bump(&old.version, &new.version);
    match bump {
        Bump::Breaking => return,
        Bump::Downgrade => {
            report(
                "",
                format!("was downgraded from {} to {}", old.version, new.version),
            );
            return;
        }
        Bump::None | Bump::Patch => {}
    }
    let keys = old
        .items
        .keys()
        .chain(new.items.keys())
        .collect::<BTreeSet<_>>();
    for key in keys {
        let change = match (old.items.get(key), new.items.get(key)) {
            (Some(_), None) => Some("was removed".to_owned()),
            (Some(before), Some(after)) => difference(before, after),
            (None, Some(added)) => match breaking_addition(added, key, current, old, name) {
                Some(reason) => Some(reason.to_owned()),
                // A component names the interfaces of its world, but not the world.
                None if bump == Bump::None && !matches!(added, Item::World(_)) => {
                    report(
                        key,
                        format!(
                            "was added; bump the patch version of {} above {}, so that an older host \
                             can report the version mismatch",
                            name, old.version
                        ),
                    );
                    None
                }
                None => None,
            },
            (None, None) => None,
        };
        if let Some(change) = change {
            report(
                key,
                format!(
                    "{change}, which breaks plugins built for {}; bump {}",
                    old.version,
                    if old.version.major == 0 {
                        "the minor version and keep the old generation loadable"
                    } else {
                        "the major version and keep the old generation loadable"
                    }
                ),
            );
        }
    }
}

fn difference(before: &Item, after: &Item) -> Option<String> {
    match (before, after) {
        (Item::World(before), Item::World(after)) => {
            if before == after {
                return None;
            }
            let list =
                |set: BTreeSet<&String>| set.into_iter().cloned().collect::<Vec<_>>().join(", ");
            let lost = list(before.difference(after).collect());
            let gained = list(after.difference(before).collect());
            Some(match (lost.as_str(), gained.as_str()) {
                ("", gained) => format!("gained `{gained}` (add a new world instead)"),
                (lost, "") => format!("lost `{lost}`"),
                (lost, gained) => format!("lost `{lost}` and gained `{gained}`"),
            })
        }
        _ if before == after => None,
        _ => Some(format!("changed from `{before}` to `{after}`")),
    }
}

/// Returns the reason if a new item is a breaking change, which is the case only for a function that existing plugins must
/// export.
fn breaking_addition(
    added: &Item,
    key: &str,
    current: &Tree,
    old: &Package,
    package: &str,
) -> Option<&'static str> {
    let Item::Function(_) = added else {
        return None;
    };
    let (interface, _) = key.split_once('/')?;
    let is_exported = current
        .exported_by_plugins
        .contains(&format!("{package}/{interface}"));
    let is_new_interface = !old.items.contains_key(interface);
    (is_exported && !is_new_interface)
        .then_some("was added to an interface that plugins export (make it a new interface)")
}

/// Items of a package by name: `interface`, `interface/item`, or `world name`.
pub type Items = BTreeMap<String, Item>;
