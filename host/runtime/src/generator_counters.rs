//! `kperf:workload/counters`: counters that a generator defines itself.

use std::{collections::BTreeMap, mem};

use crate::{bindings_v0_1::kperf::workload::counters as wit, instance_state::Guest};

const MAX_COUNTERS: usize = 100;
const MAX_NAME_BYTES: usize = 64;

/// The counters of one instance.
#[derive(Debug, Default)]
pub(crate) struct GeneratorCounters(BTreeMap<String, u64>);

impl GeneratorCounters {
    fn add(&mut self, name: String, value: u64) -> Result<(), String> {
        if let Some(sum) = self.0.get_mut(&name) {
            *sum = sum.saturating_add(value);
            return Ok(());
        }
        let is_allowed =
            |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-' | b'.');
        if name.is_empty() || name.len() > MAX_NAME_BYTES || !name.bytes().all(is_allowed) {
            return Err(format!(
                "invalid counter name `{}`: expected 1 to {MAX_NAME_BYTES} ASCII letters, digits, `_`, `-` or `.`",
                kperf_text::one_line(&name, 80)
            ));
        }
        if self.0.len() >= MAX_COUNTERS {
            return Err(format!(
                "the counter `{name}` exceeds the limit of {MAX_COUNTERS} counters per generator"
            ));
        }
        self.0.insert(name, value);
        Ok(())
    }

    /// Returns the values and resets them. The names stay, so that the limit applies to the whole phase.
    pub(crate) fn take(&mut self) -> Vec<(String, u64)> {
        self.0
            .iter_mut()
            .map(|(name, sum)| (name.clone(), mem::take(sum)))
            .collect()
    }
}

impl wit::Host for Guest {
    fn add(&mut self, name: String, value: u64) -> wasmtime::Result<()> {
        self.counters.add(name, value).map_err(wasmtime::Error::msg)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sums_values_until_they_are_taken() {
        let mut counters = GeneratorCounters::default();
        counters.add("conflicts".to_owned(), 2).unwrap();
        counters.add("conflicts".to_owned(), 3).unwrap();
        assert_eq!(counters.take(), [("conflicts".to_owned(), 5)]);
        assert_eq!(counters.take(), [("conflicts".to_owned(), 0)]);
    }

    #[test]
    fn rejects_invalid_names_and_too_many_counters() {
        let mut counters = GeneratorCounters::default();
        assert!(counters.add("a b".to_owned(), 1).is_err());
        for index in 0..MAX_COUNTERS {
            counters.add(format!("c{index}"), 1).unwrap();
        }
        counters.take();
        assert!(counters.add("extra".to_owned(), 1).is_err());
    }
}
