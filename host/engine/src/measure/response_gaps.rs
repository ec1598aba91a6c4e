//! Tracks the maximum time without a successful response.

#[derive(Debug, Default)]
pub(crate) struct ResponseGaps {
    first_success_ns: Option<u64>,
    last_success_ns: u64,
    /// The latest scheduled time of a successful request.
    newest_request_ns: u64,
    max_ns: u64,
    /// The time after which no gap counts.
    end_ns: Option<u64>,
}

impl ResponseGaps {
    pub(crate) fn on_success(&mut self, scheduled_ns: u64, ended_ns: u64) {
        self.max_ns = self.max_ns(ended_ns);
        self.first_success_ns.get_or_insert(ended_ns);
        self.last_success_ns = self.last_success_ns.max(ended_ns);
        self.newest_request_ns = self.newest_request_ns.max(scheduled_ns);
    }

    /// If later requests have overtaken the oldest one in flight, and still succeed, only a part of the cluster hangs. The
    /// wait for that part is no outage, although no further request can show it.
    pub(crate) fn on_sending_ended(&mut self, now_ns: u64, oldest_in_flight_ns: Option<u64>) {
        let is_overtaken =
            oldest_in_flight_ns.is_some_and(|scheduled_ns| scheduled_ns < self.newest_request_ns);
        let is_responding = now_ns.saturating_sub(self.last_success_ns) <= self.max_ns * 2;
        self.end_ns = (is_overtaken && is_responding).then_some(now_ns);
    }

    pub(crate) fn first_success_ns(&self) -> Option<u64> {
        self.first_success_ns
    }

    /// Returns the length of the gap that is still open.
    pub(crate) fn open_ns(&self, now_ns: u64) -> u64 {
        let until_ns = now_ns.min(self.end_ns.unwrap_or(now_ns));
        until_ns.saturating_sub(self.last_success_ns)
    }

    pub(crate) fn max_ns(&self, now_ns: u64) -> u64 {
        self.max_ns.max(self.open_ns(now_ns))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wait_for_the_last_responses_counts_unless_later_requests_succeeded() {
        for (hung_ns, sending_end_ns, expected_ns) in [(15, 35, 10), (33, 35, 870), (15, 60, 870)] {
            let mut gaps = ResponseGaps::default();
            for ended_ns in [10, 20, 30] {
                gaps.on_success(ended_ns - 1, ended_ns);
            }
            gaps.on_sending_ended(sending_end_ns, Some(hung_ns));
            gaps.on_success(hung_ns, 900);
            assert_eq!(gaps.max_ns(900), expected_ns);
        }
    }
}
