//! Detects a growing backlog from the latencies of one stage, without a baseline from a lower rate.

/// The objects are divided into this many groups, in the order of their requests.
const GROUPS: usize = 4;
const MIN_GROUP_SIZE: usize = 5;
/// The median latency of the last group must exceed that of the first group by this margin.
const MIN_RISE_SECONDS: f64 = 0.05;
/// The standard error of a median is about the interquartile range divided by the square root of the group's size.
const STANDARD_ERRORS: f64 = 2.0;

/// Returns how much the latency rose, if it rose steadily. After a stall, the latency falls again instead.
/// `times_ns` has the timestamps of each object's request and of its watch event.
pub fn added_delay_seconds(mut times_ns: Vec<(u64, u64)>, rate: f64) -> Option<f64> {
    if rate <= 0.0 || times_ns.len() < GROUPS * MIN_GROUP_SIZE {
        return None;
    }
    times_ns.sort_unstable();
    // Delayed requests arrive in a burst, which builds a queue even in a controller that can keep the rate.
    let behind_schedule = times_ns
        .iter()
        .enumerate()
        .map(|(index, (_, done))| *done as f64 / 1e9 - index as f64 / rate);
    steady_rise(behind_schedule.collect())?;
    let latencies = times_ns
        .iter()
        .map(|(sent, done)| done.saturating_sub(*sent) as f64 / 1e9);
    steady_rise(latencies.collect())
}

/// Returns the difference between the medians of the last and the first group, if each median is significantly above
/// the previous one.
fn steady_rise(mut seconds: Vec<f64>) -> Option<f64> {
    let size = seconds.len() / GROUPS;
    let mut medians: Vec<f64> = Vec::new();
    for group in seconds.chunks_exact_mut(size) {
        group.sort_by(f64::total_cmp);
        let (median, range) = (
            *group.get(size / 2)?,
            group.get(size * 3 / 4)? - group.get(size / 4)?,
        );
        let margin = STANDARD_ERRORS * range / (size as f64).sqrt();
        if medians
            .last()
            .is_some_and(|previous| median <= previous + margin)
        {
            return None;
        }
        medians.push(median);
    }
    Some(medians.last()? - medians.first()?).filter(|rise| *rise > MIN_RISE_SECONDS)
}

#[cfg(test)]
mod tests {
    use super::added_delay_seconds;

    /// Sends 20 objects at 20/s to one worker. Neither side works before its start time.
    fn is_growing(service_ms: u64, client_start_ms: u64, worker_start_ms: u64) -> bool {
        let mut done_ms = worker_start_ms;
        let times_ns = (0..20).map(|index| {
            let sent_ms = client_start_ms.max(index * 50);
            done_ms = done_ms.max(sent_ms) + service_ms;
            (sent_ms * 1_000_000, done_ms * 1_000_000)
        });
        added_delay_seconds(times_ns.collect(), 20.0).is_some()
    }

    #[test]
    fn detects_a_controller_that_is_slower_than_the_rate() {
        assert!(is_growing(54, 0, 0));
        assert!(is_growing(500, 0, 0));
        assert!(!is_growing(51, 0, 0));
        assert!(!is_growing(50, 0, 0));
    }

    #[test]
    fn variable_latency_does_not_hide_a_backlog() {
        // Pods are scheduled at 50/s, and then take 1 to 2 s to start.
        for (rate, is_growing) in [(45, false), (50, false), (60, true)] {
            let times_ns = (0..5 * rate).map(|index: u64| {
                let sent_ms = index * 1000 / rate;
                let done_ms = sent_ms.max(index * 20) + 1000 + index * 617 % 1000;
                (sent_ms * 1_000_000, done_ms * 1_000_000)
            });
            let delay = added_delay_seconds(times_ns.collect(), rate as f64);
            assert_eq!(delay.is_some(), is_growing, "{rate}");
        }
    }

    #[test]
    fn stall_of_the_client_or_the_controller_is_no_backlog() {
        assert!(!is_growing(45, 2000, 0));
        assert!(!is_growing(45, 0, 2000));
    }
}
