//! Counts the instructions and system calls of a client, without hardware counters.

use std::fs;

use anyhow::Context as _;

use crate::process_measurement::{run, to_strings};

const SYSTEM_CALL_TRACEPOINT: &str = "raw_syscalls:sys_enter";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum EventCounter {
    /// User-space instructions, counted by Cachegrind.
    Instructions,
    /// Counted in the kernel by `perf stat`. strace would stop the client at every call, and so change its batching.
    SystemCalls,
}

impl EventCounter {
    /// Returns the counters that work on this machine, and prints what the others require.
    pub(crate) fn available() -> Vec<Self> {
        let mut counters = Vec::new();
        for (counter, requirement) in [
            (Self::Instructions, "valgrind"),
            (Self::SystemCalls, "perf with access to tracepoints"),
        ] {
            match counter.count(&to_strings(&["true"])) {
                Ok(_) => counters.push(counter),
                Err(_) => println!("counting {} requires {requirement}", counter.name()),
            }
        }
        counters
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Instructions => "instructions",
            Self::SystemCalls => "system calls",
        }
    }

    pub(crate) fn format(self, count: f64) -> String {
        match self {
            Self::Instructions => format!("{count:.0}"),
            Self::SystemCalls => format!("{count:.3}"),
        }
    }

    /// Returns how many more events the long run has than the short run, which cancels start-up.
    pub(crate) fn difference(self, short: &[String], long: &[String]) -> anyhow::Result<f64> {
        if self == Self::Instructions {
            // Valgrind emulates another CPU model, for which kperf-host compiles its plugins again.
            self.count(short)?;
        }
        Ok(self.count(long)? - self.count(short)?)
    }

    fn count(self, command: &[String]) -> anyhow::Result<f64> {
        let dir = tempfile::tempdir()?;
        let file = dir.path().join("counts").display().to_string();
        let (wrapper, marker) = match self {
            Self::Instructions => {
                let output = format!("--cachegrind-out-file={file}");
                let wrapper = ["valgrind", "--tool=cachegrind", "--cache-sim=no", &output];
                (to_strings(&wrapper), "summary:")
            }
            Self::SystemCalls => {
                let event = format!("--event={SYSTEM_CALL_TRACEPOINT}");
                let wrapper = ["perf", "stat", "-x,", &event, "-o", &file, "--"];
                (to_strings(&wrapper), SYSTEM_CALL_TRACEPOINT)
            }
        };
        run(&[&wrapper, command].concat())?;
        fs::read_to_string(&file)?
            .lines()
            .rfind(|line| line.contains(marker))
            .and_then(|line| line.trim_start_matches(marker).split(',').next())
            .and_then(|count| count.trim().parse().ok())
            .with_context(|| format!("the output has no count of {}", self.name()))
    }
}
