//! Explains why the value of a cell is not exact. A range covers all runs of the cell.

use crate::{estimate::Uncertainty, terminal_summary::format_value};

/// The footnote of one run.
#[derive(Clone, Debug)]
pub(super) enum Footnote {
    Text(String),
    /// The boundaries of the bucket that contains a quantile.
    Bucket([f64; 2]),
    /// The highest passing and the lowest failing step of a search.
    Capacity {
        range: [f64; 2],
        bottleneck: String,
    },
}

impl Footnote {
    pub(super) fn from_reason(reason: Uncertainty, range: [f64; 2]) -> Self {
        match reason {
            Uncertainty::HistogramBucket if range[1].is_finite() => Self::Bucket(range),
            _ => Self::Text(format!("{reason}; {}", reason.remedy_without_limit())),
        }
    }
}

/// Merges the footnotes of the runs. A text takes precedence, because no range covers its run.
pub(super) fn merge<'a>(
    footnotes: impl Iterator<Item = &'a Footnote>,
    unit: &str,
) -> Option<String> {
    let (mut ends, mut bottlenecks) = (Vec::<f64>::new(), Vec::new());
    for footnote in footnotes {
        match footnote {
            Footnote::Text(text) => return Some(text.clone()),
            Footnote::Bucket(range) => ends.extend(range),
            Footnote::Capacity { range, bottleneck } => {
                ends.extend(range);
                if !bottlenecks.contains(&bottleneck.as_str()) {
                    bottlenecks.push(bottleneck.as_str());
                }
            }
        }
    }
    ends.sort_by(f64::total_cmp);
    let [lower, upper] = [ends.first()?, ends.last()?].map(|end| format_value(*end, unit));
    Some(if bottlenecks.is_empty() {
        let reason = Uncertainty::HistogramBucket;
        format!(
            "{reason}, here between {lower} and {upper}; {}",
            reason.remedy_without_limit()
        )
    } else {
        let bottlenecks = bottlenecks.join(" or ");
        format!("capacity between {lower} and {upper}; bottleneck: {bottlenecks}")
    })
}
