//! Evaluates thresholds and metric expressions for one phase of a run.

use kperf_formats::go_duration;
use kperf_sdk::benchmark::prelude::*;
use kperf_text::Amount;

pub struct Judged {
    /// A message for each threshold that failed.
    pub missed: Vec<String>,
    /// The values of the additional expressions.
    pub numbers: Vec<Option<f64>>,
    /// The first threshold whose metric has no samples.
    pub not_measured: Option<String>,
    /// The reason why the server metrics could not be scraped, if they are missing.
    pub unread: Option<String>,
}

impl Judged {
    /// Fails if the metric of a threshold has no samples although the step produced some, because no other rate would
    /// change that.
    pub fn check(&self, there_was_something: bool) -> Result<(), Failure> {
        match &self.not_measured {
            Some(limit) if there_was_something => {
                let message =
                    format!("threshold `{limit}` uses a metric that this search does not measure");
                Err(Failure::invalid_config("limits", message))
            }
            _ => Ok(()),
        }
    }
}

/// Evaluates `thresholds` and the additional metric `expressions` for the phase named `phase`.
pub fn judge(
    part: &str,
    limits: &[String],
    more: &[&str],
    reading: &Result<servers::Reading, Failure>,
) -> Result<Judged, Failure> {
    let more = [&[FAILED], more].concat();
    let more = more.iter().map(|one| (*one).to_owned());
    let asked: Vec<String> = limits.iter().cloned().chain(more).collect();
    let with_servers = match reading {
        Ok(reading) => run::judge(part, &asked, Some(reading)),
        Err(failure) => Err(failure.clone()),
    };
    let (judged, unread) = match with_servers {
        // The user may lack permission to read the server metrics, or the server may be too busy to serve them.
        Err(failure) if failure.code != "interrupted" => {
            (run::judge(part, &asked, None)?, Some(failure.message))
        }
        judged => (judged?, None),
    };
    let (of_limits, of_more) = judged.split_at(limits.len().min(judged.len()));
    let (failed, of_more) = of_more.split_at(of_more.len().min(1));
    let failed = failed.first().and_then(|one| one.measured).unwrap_or(0.0);
    let pairs = limits.iter().zip(of_limits);
    let missed = pairs.filter(|(_, judged)| !judged.passed);
    let mut without = missed
        .clone()
        .filter(|(_, judged)| judged.measured.is_none());
    Ok(Judged {
        unread,
        not_measured: without.next().map(|(limit, _)| limit.clone()),
        missed: missed
            .map(|(limit, judged)| in_words(limit, judged, failed))
            .collect(),
        numbers: of_more.iter().map(|one| one.measured).collect(),
    })
}

/// Returns all server metrics since the start of `reading`, or an empty list if they cannot be scraped.
pub fn measures(reading: &Result<servers::Reading, Failure>) -> Vec<servers::Measure> {
    let measures = reading.as_ref().ok().map(servers::Reading::measures);
    measures.and_then(Result::ok).unwrap_or_default()
}

/// The expression for the ratio of failed requests.
const FAILED: &str = "errors ratio";

/// Describes a failed threshold, for example: threshold `response p99 < 1s` failed (measured 1.27s).
fn in_words(limit: &str, judged: &run::Judged, failed: f64) -> String {
    match (judged.measured, &*judged.unit) {
        // Only successful requests have a latency, and few succeeded.
        (Some(_), "seconds") if failed > 0.5 => format!(
            "threshold `{limit}` failed ({:.0}% of requests returned errors)",
            failed * 100.0
        ),
        (None, _) => format!("threshold `{limit}` failed (no samples)"),
        (Some(value), unit) => format!(
            "threshold `{limit}` failed (measured {})",
            Amount::beside(value, number(limit), unit)
        ),
    }
}

/// Returns the bound of a threshold in its base unit, or NaN if it cannot be parsed.
fn number(limit: &str) -> f64 {
    let number = limit.rsplit(['<', '>', '=']).next().unwrap_or_default();
    let number = number.replace(' ', "");
    let percent = number.strip_suffix('%').and_then(|one| one.parse().ok());
    let time = || go_duration::parse(&number).ok();
    percent
        .map(|percent: f64| percent / 100.0)
        .or_else(|| number.parse().ok())
        .or_else(|| time().map(|ns| ns as f64 / 1e9))
        .unwrap_or(f64::NAN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_is_told_from_the_limit_it_missed() {
        for (limit, value, unit, shown) in [
            ("response p99 < 1s", 1.004, "seconds", "1.004s"),
            ("response p99 <= 20 ms", 0.5, "seconds", "500ms"),
            ("errors ratio <= 0.1%", 0.001_002, "ratio", "0.1002%"),
            ("achieved_rate >= 950", 949.99, "", "949.99"),
        ] {
            let judged = run::Judged {
                measured: Some(value),
                unit: unit.to_owned(),
                passed: false,
            };
            let words = format!("threshold `{limit}` failed (measured {shown})");
            assert_eq!(in_words(limit, &judged, 0.0), words);
        }
    }
}
