//! Decides whether the backlog of a search step grows.
//!
//! A latency often rises for a while and then settles, for example behind a client-side rate limiter. So a step goes on while
//! its backlog rises, and fails only if its latency is still rising at the end.

/// The objects are divided into this many groups, in the order of their requests.
const GROUPS: usize = 4;
const MIN_GROUP_SIZE: usize = 5;
/// The median latency of the last group must exceed that of the first group by this margin.
const MIN_RISE_SECONDS: f64 = 0.05;
/// The standard error of a median is about the interquartile range divided by the square root of the group's size.
const STANDARD_ERRORS: f64 = 2.0;
/// A backlog grows if it gains more than this fraction of the arrivals. The latency then gains this fraction of the time.
const MAX_GROWTH_RATIO: f64 = 0.01;
/// A backlog that gains this fraction of the arrivals in a longer step will not settle.
const OVERLOAD_RATIO: f64 = 0.1;
/// A smaller rise of the latency in a quarter of a step is the jitter of a busy machine.
const MIN_QUARTER_RISE_SECONDS: f64 = 0.0125;

/// How far a step may be extended.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Extension {
    /// The number of objects of a step of the usual length.
    pub(crate) base_count: u64,
    pub(crate) max_count: u64,
}

impl Extension {
    /// Returns the new number of objects if a step should go on after `count` objects. `growth` is that of its backlog, in
    /// objects per second.
    pub(crate) fn longer_count(self, count: u64, rate: f64, growth: f64) -> Option<u64> {
        // `ratio` is the fraction of the arrivals that stay in the backlog.
        let (ratio, quarter_seconds) = (growth / rate, count as f64 / rate / GROUPS as f64);
        // A step is extended at half of the limit, so that a borderline step gets more samples.
        let is_rising =
            ratio > MAX_GROWTH_RATIO / 2.0 && ratio * quarter_seconds > MIN_QUARTER_RISE_SECONDS;
        let is_overloaded = count > self.base_count && ratio > OVERLOAD_RATIO;
        (is_rising && !is_overloaded && 2 * count <= self.max_count).then_some(2 * count)
    }
}

/// Returns how much the latency rose, if it rose steadily throughout the step, or in its last third because a burst had ended.
/// After a stall, the latency falls again instead.
/// `times_ns` has the timestamps of each object's request and of its watch event.
pub(crate) fn added_delay_seconds(mut times_ns: Vec<(u64, u64)>, rate: f64) -> Option<f64> {
    if rate <= 0.0 || times_ns.len() < GROUPS * MIN_GROUP_SIZE {
        return None;
    }
    times_ns.sort_unstable();
    let end_count = (times_ns.len() / 3).max(GROUPS * MIN_GROUP_SIZE);
    let end = times_ns.get(times_ns.len() - end_count..)?;
    latency_rise(&times_ns, rate).or_else(|| latency_rise(end, rate))
}

/// `times_ns` is in the order of the requests.
fn latency_rise(times_ns: &[(u64, u64)], rate: f64) -> Option<f64> {
    // Delayed requests arrive in a burst, which builds a queue even in a controller that can keep the rate.
    // So the delay after the scheduled time of each request, `index / rate`, must rise too.
    let behind_schedule = times_ns
        .iter()
        .enumerate()
        .map(|(index, (_, done))| *done as f64 / 1e9 - index as f64 / rate);
    let min_last_rise = MAX_GROWTH_RATIO * (times_ns.len() / GROUPS) as f64 / rate;
    steady_rise(behind_schedule.collect(), min_last_rise)?;
    let latencies = times_ns
        .iter()
        .map(|(sent, done)| done.saturating_sub(*sent) as f64 / 1e9);
    steady_rise(latencies.collect(), min_last_rise)
}

/// Returns the difference between the medians of the last and the first group, if each median is significantly above
/// the previous one, and the last by more than `min_last_rise`.
fn steady_rise(mut seconds: Vec<f64>, min_last_rise: f64) -> Option<f64> {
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
    let [first, .., previous, last] = *medians else {
        return None;
    };
    Some(last - first).filter(|rise| *rise > MIN_RISE_SECONDS && last - previous > min_last_rise)
}

#[cfg(test)]
mod tests {
    use super::*;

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
    fn latency_that_settles_is_no_backlog() {
        // The latency approaches 0.75 s with a time constant of 4 s.
        for (seconds, is_growing) in [(5, true), (20, false)] {
            let times_ns = (0..16 * seconds).map(|index| {
                let sent = f64::from(index) / 16.0;
                let done = sent + 0.75 * (1.0 - (-sent / 4.0).exp());
                ((sent * 1e9) as u64, (done * 1e9) as u64)
            });
            assert_eq!(
                added_delay_seconds(times_ns.collect(), 16.0).is_some(),
                is_growing,
                "{seconds}"
            );
        }
    }

    #[test]
    fn detects_a_backlog_that_begins_when_a_burst_ends() {
        // A token bucket of 10 per second has a burst of 100, which lasts for 100 s at 11 per second.
        for (seconds, is_growing) in [(100, false), (150, true)] {
            let times_ns = (0..11 * seconds).map(|index: u64| {
                let sent_ms = index * 1000 / 11;
                let done_ms = sent_ms.max(index.saturating_sub(100) * 100);
                (sent_ms * 1_000_000, done_ms * 1_000_000)
            });
            let delay = added_delay_seconds(times_ns.collect(), 11.0);
            assert_eq!(delay.is_some(), is_growing, "{seconds}");
        }
    }

    #[test]
    fn step_doubles_until_its_backlog_settles_or_is_clearly_growing() {
        let extension = Extension {
            base_count: 100,
            max_count: 800,
        };
        for (count, growth, expected) in [
            (100, 0.0, None),
            (100, 1.0, Some(200)),
            (100, 10.0, Some(200)),
            (200, 10.0, None),
            (400, 1.0, Some(800)),
            (800, 1.0, None),
        ] {
            assert_eq!(
                extension.longer_count(count, 20.0, growth),
                expected,
                "{count}, {growth}"
            );
        }
    }

    #[test]
    fn stall_of_the_client_or_the_controller_is_no_backlog() {
        assert!(!is_growing(45, 2000, 0));
        assert!(!is_growing(45, 0, 2000));
    }
}
