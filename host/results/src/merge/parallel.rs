//! Merges many files: several threads read and parse them, and one thread accumulates the reports.

use std::{io, sync::mpsc::sync_channel, thread};

use anyhow::anyhow;

use super::{Merged, Merger, Options, RejectedReport, parse_and_validate};

/// The result of merging files.
#[derive(Debug)]
pub struct MergeOutput {
    /// None if no report could be merged.
    pub merged: Option<Merged>,
    /// The files that could not be merged, in input order.
    pub rejected: Vec<RejectedReport>,
}

/// Merges reports. `read` reads each of `sources` into a buffer, on `threads` threads. Reports that cannot be merged
/// are skipped, recorded as findings and returned; the caller decides whether that is an error.
pub fn merge_all<S: Sync>(
    options: Options,
    sources: &[S],
    threads: usize,
    name: impl Fn(&S) -> String,
    read: impl Fn(&S, &mut Vec<u8>) -> io::Result<()> + Sync,
) -> MergeOutput {
    let mut merger = Merger::new(options);
    let mut rejected = Vec::new();
    let threads = threads.clamp(1, sources.len().max(1));
    let load_report = &|source: &S| {
        let mut file = Vec::new();
        read(source, &mut file).map_err(|error| anyhow!("cannot read the report: {error}"))?;
        parse_and_validate::parse_report(&file)
    };
    thread::scope(|scope| {
        let readers: Vec<_> = (0..threads)
            .map(|first| {
                // A rendezvous channel, so that each thread holds at most one report.
                let (sender, reader) = sync_channel(0);
                let mut reports = sources.iter().skip(first).step_by(threads).map(load_report);
                scope.spawn(move || reports.try_for_each(|report| sender.send(report).ok()));
                reader
            })
            .collect();
        // Merge in the order of the sources, so that the result does not depend on the speed of the threads.
        for (source, reader) in sources.iter().zip(readers.iter().cycle()) {
            // Receiving fails only if the reading thread has panicked. The panic is passed on at the end of the scope.
            let Ok(report) = reader.recv() else { break };
            if let Err(error) = merger.add_parsed(&name(source), report) {
                merger.skip(&error);
                rejected.push(error);
            }
        }
    });
    MergeOutput {
        merged: merger.finish(),
        rejected,
    }
}
