//! Typed constants for the metric names and finding codes of reports.
//!
//! Crates declare their constants in a file `names.rs`, so that a new name does not rebuild every plugin. The value of a
//! constant derives from its identifier. A test compares the declarations with `docs/metrics_and_findings`.

use std::{fmt, ops::Deref};

/// The document by which a plugin marks its next bulk as set-up or cleanup. Its text is the name of the bulk, and the host
/// does not add it to the report. The released `bulk-options` have no such field.
pub const UNMEASURED_BULK_DOCUMENT: &str = "kperf-host.io/unmeasured-bulk";
/// The document by which a plugin ends its set-up before its first load or bulk.
pub const MEASUREMENT_START_DOCUMENT: &str = "kperf-host.io/measurement-start";

/// The documents by which a plugin announces a threshold of its own file, and then marks it as evaluated. Their text is
/// the subject of the threshold. The host lists the thresholds that are still pending when the plugin ends.
pub const PENDING_THRESHOLD_DOCUMENT: &str = "kperf-host.io/pending-threshold";
/// See [`PENDING_THRESHOLD_DOCUMENT`].
pub const EVALUATED_THRESHOLD_DOCUMENT: &str = "kperf-host.io/evaluated-threshold";

/// A bulk operation with this name only declares its requests, also in a real run.
pub const DECLARATION: &str = "kperf-host.io/declaration";
/// A bulk operation with this name only declares requests that the run can do without.
pub const OPTIONAL_DECLARATION: &str = "kperf-host.io/optional-declaration";
/// The annotation by which a declared creation states for how many objects it stands.
pub const COUNT_ANNOTATION: &str = "kperf-host.io/count";

/// The label of the run context that is present if the run has top-level thresholds, which the host evaluates.
pub const THRESHOLDS_LABEL: &str = "kperf-host.io/has-thresholds";
/// The label of the run context that is present with `--keep`.
pub const KEEP_LABEL: &str = "kperf-host.io/keep";
/// The prefix of a label of the run context for each distribution of objects whose threshold aborts the run.
pub const ABORT_LABEL_PREFIX: &str = "kperf-host.io/abort.";

macro_rules! name_type {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        ///
        /// The constants are references, which coerce to the `&str` that the SDK takes.
        #[derive(Debug, PartialEq, Eq)]
        pub struct $name<'a>(pub &'a str);

        impl<'a> $name<'a> {
            pub const fn as_str(&self) -> &'a str {
                self.0
            }
        }

        impl Deref for $name<'_> {
            type Target = str;

            fn deref(&self) -> &str {
                self.0
            }
        }

        impl fmt::Display for $name<'_> {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.0)
            }
        }

        impl PartialEq<$name<'_>> for str {
            fn eq(&self, name: &$name<'_>) -> bool {
                self == name.0
            }
        }

        impl PartialEq<&$name<'_>> for String {
            fn eq(&self, name: &&$name<'_>) -> bool {
                self == name.0
            }
        }
    };
}

name_type! {
    /// The name of a metric or a distribution.
    MetricName
}

name_type! {
    /// The code of a finding.
    FindingCode
}

/// Declares the module `metric`, in which `SEND_LAG_P99` is the [`MetricName`] `send_lag_p99`.
#[macro_export]
macro_rules! metric_names {
    ($vis:vis [$($name:ident),+ $(,)?]) => {
        $vis mod metric {
            use $crate::report_names::{MetricName, as_text, spell};
            $($vis const $name: &MetricName<'static> = &MetricName(as_text(
                &spell::<{ stringify!($name).len() }>(stringify!($name), "", b'_'),
            ));)+
        }
    };
}

/// Declares the module `code`, in which `MERGE_RAW_DATA` of the family `merge/` is the [`FindingCode`] `merge/raw-data`.
#[macro_export]
macro_rules! finding_codes {
    ($vis:vis [$($family:literal: $($name:ident),+;)+]) => {
        $vis mod code {
            use $crate::report_names::{FindingCode, as_text, spell};
            $($($vis const $name: &FindingCode<'static> = &FindingCode(as_text(
                &spell::<{ stringify!($name).len() }>(stringify!($name), $family, b'-'),
            ));)+)+
        }
    };
}

/// Spells an identifier in lower case, with a slash after its family and `separator` between the other words.
#[doc(hidden)]
pub const fn spell<const N: usize>(identifier: &str, family: &str, separator: u8) -> [u8; N] {
    let mut bytes = [0; N];
    let mut index = 0;
    while index < N {
        bytes[index] = match identifier.as_bytes()[index] {
            b'_' if index + 1 == family.len() => b'/',
            b'_' => separator,
            byte => byte.to_ascii_lowercase(),
        };
        index += 1;
    }
    bytes
}

#[doc(hidden)]
pub const fn as_text(bytes: &[u8]) -> &str {
    match str::from_utf8(bytes) {
        Ok(text) => text,
        Err(_) => unreachable!(),
    }
}
