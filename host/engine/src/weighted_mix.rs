//! Combines several sources by weighted random selection: each request comes from one source, in proportion to its
//! shares. The same seed gives the same sequence.
//!
//! The mix ends when the first source ends. A source that only holds watches is exempt, because its watches accompany
//! the other sources' load. Watches for the whole phase never fall behind their share, so that they start on time with
//! every seed.

use std::collections::BTreeMap;

use kperf_splitmix::{GOLDEN_GAMMA, SplitMix64};

use crate::request::{
    Batch, Creation, ExchangeKind, NextStep, Outcomes, Source, SourceError, StepOutcome, Template,
};

pub struct Mix {
    entries: Vec<MixEntry>,
    /// Templates of the first entry, then those of the second, and so on.
    templates: Vec<Template>,
    /// Cumulative sums of the entries' shares. A random number below the last sum selects an entry.
    cumulative_shares: Vec<u64>,
    rng: SplitMix64,
    /// The entries that have yet to start watches for the whole phase.
    starting_watches: Vec<StartingWatches>,
    /// The entry that was selected while it had no request ready. The next request must come from this entry.
    pending_entry: Option<usize>,
    is_done: bool,
}

struct MixEntry {
    source: Box<dyn Source>,
    first_template: u32,
    template_count: u32,
    wants_outcomes: bool,
    holds_watches: bool,
    prefetched: BatchCursor,
}

struct StartingWatches {
    entry: usize,
    shares: i64,
    /// At zero or above, the next watch is due, and is picked without a random selection. With 1 of 4 shares, that is
    /// at least every fourth request.
    /// Grows by `shares` with each request of the mix, and shrinks by the sum of all shares with each watch.
    credit: i64,
}

/// A batch from one entry, and the position of the next request in it.
#[derive(Default)]
struct BatchCursor {
    batch: Batch,
    next: usize,
    /// Offset of the next request's path and body in the batch's arena.
    arena_start: usize,
}

impl std::fmt::Debug for Mix {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Mix")
            .field("entries", &self.entries.len())
            .field("templates", &self.templates.len())
            .finish_non_exhaustive()
    }
}

/// Maximum number of requests to fetch from an entry at once.
const ENTRY_BATCH: u32 = 64;
/// The batch size for an entry that reacts to outcomes. With fewer prefetched requests, the entry acts on more recent
/// outcomes.
const REACTIVE_BATCH: u32 = 16;

impl Mix {
    /// Each source comes with its share of the requests. `seed` is the seed of the run; the order also depends on `shard`.
    pub fn new(
        sources: Vec<(u32, Box<dyn Source>)>,
        seed: u64,
        shard: u32,
    ) -> Result<Self, SourceError> {
        let invalid = |message: &str| SourceError {
            code: "invalid-mix".to_owned(),
            message: message.to_owned(),
        };
        let cumulative_shares = sources.iter().scan(0, |sum, (shares, _)| {
            *sum += u64::from(*shares);
            Some(*sum)
        });
        let cumulative_shares: Vec<u64> = cumulative_shares.collect();
        if cumulative_shares.last().is_none_or(|last| *last == 0) {
            return Err(invalid(
                "invalid request mix: at least one request type must have `shares` greater than 0",
            ));
        }
        if sources.len() > 1 && sources.iter().any(|(_, source)| source.owns_arrivals()) {
            return Err(invalid(
                "a generator that provides its own arrival times cannot be mixed with other generators; run it in a separate phase",
            ));
        }
        let mut templates = Vec::new();
        let mut entries = Vec::with_capacity(sources.len());
        let mut starting_watches = Vec::new();
        for (shares, source) in sources {
            let first_template = u32::try_from(templates.len()).unwrap_or(u32::MAX);
            templates.extend_from_slice(source.templates());
            let mut kinds = source.templates().iter().map(|template| template.kind);
            if shares > 0 && kinds.clone().all(ExchangeKind::is_whole_phase_watch) {
                starting_watches.push(StartingWatches {
                    entry: entries.len(),
                    shares: shares.into(),
                    credit: 0,
                });
            }
            entries.push(MixEntry {
                first_template,
                template_count: u32::try_from(source.templates().len()).unwrap_or(u32::MAX),
                wants_outcomes: source.wants_outcomes(),
                holds_watches: kinds.all(|kind| matches!(kind, ExchangeKind::Watch { .. })),
                source,
                prefetched: BatchCursor::default(),
            });
        }
        Ok(Self {
            entries,
            templates,
            cumulative_shares,
            rng: SplitMix64::new(seed ^ (u64::from(shard) + 1).wrapping_mul(GOLDEN_GAMMA)),
            starting_watches,
            pending_entry: None,
            is_done: false,
        })
    }

    fn pick_entry(&mut self) -> usize {
        let total = self.cumulative_shares.last().copied().unwrap_or_default();
        let due = self
            .starting_watches
            .iter()
            .find(|watches| watches.credit >= 0);
        let picked = due.map_or_else(
            || {
                let point = self.rng.below(total);
                self.cumulative_shares
                    .partition_point(|cumulative| *cumulative <= point)
            },
            |watches| watches.entry,
        );
        for watches in &mut self.starting_watches {
            watches.credit += watches.shares;
            if watches.entry == picked {
                watches.credit -= total.cast_signed();
            }
        }
        picked
    }

    /// Excludes an entry from selection. Returns false if no other entry remains.
    fn exclude(&mut self, index: usize) -> bool {
        self.starting_watches
            .retain(|watches| watches.entry != index);
        let previous = index
            .checked_sub(1)
            .and_then(|previous| self.cumulative_shares.get(previous))
            .copied()
            .unwrap_or_default();
        let share = self
            .cumulative_shares
            .get(index)
            .map_or(0, |cumulative| cumulative - previous);
        for cumulative in self.cumulative_shares.iter_mut().skip(index) {
            *cumulative -= share;
        }
        self.cumulative_shares
            .last()
            .is_some_and(|cumulative| *cumulative > 0)
    }

    /// The index of the entry that owns a template of the mix.
    fn entry_for_template(&self, template: u32) -> Option<usize> {
        let after = self
            .entries
            .partition_point(|entry| entry.first_template <= template);
        after.checked_sub(1)
    }
}

impl MixEntry {
    /// Appends the entry's next request to `out`. Returns false if no request is ready; `is_done` is then set if the
    /// entry has ended.
    fn append_next(
        &mut self,
        limit: u32,
        out: &mut Batch,
        is_done: &mut bool,
    ) -> Result<bool, SourceError> {
        if self.prefetched.next >= self.prefetched.batch.count as usize {
            if self.prefetched.batch.done {
                *is_done = true;
                return Ok(false);
            }
            let max_batch = if self.wants_outcomes {
                REACTIVE_BATCH
            } else {
                ENTRY_BATCH
            };
            let limit = limit.clamp(1, max_batch);
            let batch = self.source.next(limit)?;
            batch.check_limit(limit)?;
            batch.check_columns(self.template_count as usize)?;
            self.prefetched = BatchCursor {
                batch,
                ..BatchCursor::default()
            };
            if self.prefetched.batch.count == 0 {
                *is_done = self.prefetched.batch.done;
                return Ok(false);
            }
        }
        let BatchCursor {
            batch,
            next,
            arena_start,
        } = &mut self.prefetched;
        let row = batch.row(*next, *arena_start);
        out.append(batch, &row, self.first_template + row.template);
        *arena_start = row.body.end;
        *next += 1;
        Ok(true)
    }
}

impl Source for Mix {
    fn templates(&self) -> &[Template] {
        &self.templates
    }

    fn next(&mut self, limit: u32) -> Result<Batch, SourceError> {
        // A single entry needs no random selection. A replay is always a single entry.
        if let ([only], false) = (self.entries.as_mut_slice(), self.is_done) {
            return only.source.next(limit);
        }
        let mut out = Batch {
            done: self.is_done,
            ..Batch::default()
        };
        while out.count < limit && !self.is_done {
            let index = match self.pending_entry.take() {
                Some(index) => index,
                None => self.pick_entry(),
            };
            let Some(entry) = self.entries.get_mut(index) else {
                break;
            };
            if !entry.append_next(limit, &mut out, &mut self.is_done)? {
                // An entry that only holds watches leaves the mix when it ends, and the other entries continue.
                if self.is_done && entry.holds_watches && self.exclude(index) {
                    self.is_done = false;
                    continue;
                }
                if !self.is_done {
                    // Preserve the shares: no other entry may replace an entry that is waiting for outcomes.
                    self.pending_entry = Some(index);
                }
                break;
            }
        }
        out.done = self.is_done;
        Ok(out)
    }

    fn wants_outcomes(&self) -> bool {
        self.entries.iter().any(|entry| entry.wants_outcomes)
    }

    fn observe(&mut self, outcomes: Outcomes) -> Result<(), SourceError> {
        if let [only] = self.entries.as_mut_slice() {
            return only.source.observe(outcomes);
        }
        let mut by_entry = BTreeMap::<usize, Outcomes>::new();
        let mut capture_start = 0;
        for row in 0..outcomes.count as usize {
            let template = outcomes.template.get(row).copied().unwrap_or_default();
            let cell = |column: &[u64]| column.get(row).copied().unwrap_or_default();
            let capture_len = outcomes.capture_len.get(row).copied().unwrap_or_default();
            let capture_end = capture_start + capture_len as usize;
            let capture = outcomes.arena.get(capture_start..capture_end);
            capture_start = capture_end;
            let Some(index) = self.entry_for_template(template) else {
                continue;
            };
            let Some(entry) = self.entries.get(index) else {
                continue;
            };
            if !entry.wants_outcomes {
                continue;
            }
            let entry_outcomes = by_entry.entry(index).or_default();
            entry_outcomes.count += 1;
            entry_outcomes.tag.push(cell(&outcomes.tag));
            entry_outcomes
                .template
                .push(template - entry.first_template);
            entry_outcomes
                .status
                .push(outcomes.status.get(row).copied().unwrap_or_default());
            entry_outcomes
                .failure
                .push(outcomes.failure.get(row).copied().unwrap_or_default());
            entry_outcomes.service_ns.push(cell(&outcomes.service_ns));
            entry_outcomes.size.push(cell(&outcomes.size));
            entry_outcomes.capture_len.push(capture_len);
            entry_outcomes
                .arena
                .extend_from_slice(capture.unwrap_or_default());
        }
        for (index, entry_outcomes) in by_entry {
            if let Some(entry) = self.entries.get_mut(index) {
                entry.source.observe(entry_outcomes)?;
            }
        }
        Ok(())
    }

    fn owns_arrivals(&self) -> bool {
        matches!(self.entries.as_slice(), [only] if only.source.owns_arrivals())
    }

    fn schedule(&mut self, limit: u32) -> Result<Vec<u64>, SourceError> {
        match self.entries.as_mut_slice() {
            [only] => only.source.schedule(limit),
            _ => Ok(Vec::new()),
        }
    }

    fn advance(&mut self, outcome: &StepOutcome<'_>) -> Result<NextStep, SourceError> {
        let index = self.entry_for_template(outcome.template);
        let Some(entry) = index.and_then(|index| self.entries.get_mut(index)) else {
            return Ok(NextStep::Succeed);
        };
        let mut next = entry.source.advance(&StepOutcome {
            template: outcome.template - entry.first_template,
            ..*outcome
        })?;
        if let NextStep::Send { request, .. } = &mut next {
            request.check_limit(1)?;
            request.check_columns(entry.template_count as usize)?;
            // An empty column stands for template 0, which needs the offset too.
            request.template.resize(request.count as usize, 0);
            for template in &mut request.template {
                *template += entry.first_template;
            }
        }
        Ok(next)
    }

    fn on_creation(&mut self, template: u32, path: &str, creation: Creation) {
        let index = self.entry_for_template(template);
        if let Some(entry) = index.and_then(|index| self.entries.get_mut(index)) {
            entry
                .source
                .on_creation(template - entry.first_template, path, creation);
        }
    }

    fn take_counters(&mut self) -> Vec<(String, u64)> {
        let entries = self.entries.iter_mut();
        entries
            .flat_map(|entry| entry.source.take_counters())
            .collect()
    }
}

#[cfg(test)]
mod tests;
