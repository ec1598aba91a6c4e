//! Typed constants for the metric names and finding codes of reports.
//!
//! Crates declare their constants in a file `names.rs`, so that a new name does not rebuild every plugin. The value of a
//! constant derives from its identifier. A test compares the declarations with `docs/metrics_and_findings`.

use std::{fmt, ops::Deref};

/// The label of the run context that is present with `--keep`.
pub const KEEP_LABEL: &str = "kperf-host.io/keep";
/// The label of the run context that is present with `--control-plane`.
pub const LOCAL_CONTROL_PLANE_LABEL: &str = "kperf-host.io/local-control-plane";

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
