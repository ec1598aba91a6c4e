//! Tracks the maximum time without a successful response.

/// A gap is a stall if it is twice as long as all earlier gaps, or longer by this much.
const MIN_STALL_NS: u64 = 1_000_000_000;

#[derive(Debug, Default)]
pub(crate) struct ResponseGaps {
    last_success_ns: u64,
    max_ns: u64,
    sending_end_ns: Option<u64>,
}

impl ResponseGaps {
    pub(crate) fn on_success(&mut self, ended_ns: u64) {
        self.max_ns = self.max_ns(ended_ns);
        self.last_success_ns = self.last_success_ns.max(ended_ns);
    }

    pub(crate) fn on_sending_ended(&mut self, now_ns: u64) {
        self.sending_end_ns = Some(now_ns);
    }

    /// After the last request, only a stall that had already started continues. Otherwise the wait for one hung replica
    /// would count as an outage of all.
    pub(crate) fn max_ns(&self, now_ns: u64) -> u64 {
        let gap_ns = |until_ns: u64| until_ns.saturating_sub(self.last_success_ns);
        let is_stall = |gap_ns| gap_ns > self.max_ns + self.max_ns.min(MIN_STALL_NS);
        let until_ns = match self.sending_end_ns {
            Some(end_ns) if !is_stall(gap_ns(end_ns)) => now_ns.min(end_ns),
            _ => now_ns,
        };
        self.max_ns.max(gap_ns(until_ns))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wait_for_the_last_responses_extends_only_a_stall() {
        for (sending_end_ns, expected_ns) in [(35, 10), (60, 870)] {
            let mut gaps = ResponseGaps::default();
            for ended_ns in [10, 20, 30] {
                gaps.on_success(ended_ns);
            }
            gaps.on_sending_ended(sending_end_ns);
            gaps.on_success(900);
            assert_eq!(gaps.max_ns(5000), expected_ns);
        }
    }
}
