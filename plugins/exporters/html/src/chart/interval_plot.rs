//! Plots estimates with their confidence intervals, one in each row (a forest plot).

use maud::{Output, ToHtml, html};

use super::scale::Scale;
use crate::{status::Status, units::format_tick};

/// The axis extends at most this multiple of the largest estimate, so that one wide interval does not shrink all others.
const MAX_REACH: f64 = 2.0;
const STEPS: f64 = 5.0;

pub(crate) struct IntervalPlot {
    pub(crate) title: String,
    /// Unit of the axis, as in a report.
    pub(crate) unit: String,
    /// Intervals within this distance from 0 are never cut off.
    pub(crate) min_reach: f64,
    /// Draws each estimate as a bar from 0, instead of a dot.
    pub(crate) has_bars: bool,
    pub(crate) estimates: Vec<Estimate>,
    pub(crate) note: String,
}

pub(crate) struct Estimate {
    pub(crate) name: String,
    pub(crate) value: Option<f64>,
    /// Lower and upper bound.
    pub(crate) interval: Option<(f64, f64)>,
    pub(crate) status: Status,
    /// The value as text, next to the plot.
    pub(crate) text: String,
    /// Text of the tooltip.
    pub(crate) details: String,
}

impl ToHtml for IntervalPlot {
    fn append_html_to(&self, output: &mut Output) {
        let values = || self.estimates.iter().filter_map(|estimate| estimate.value);
        let reach = values().fold(self.min_reach, |reach, value| {
            reach.max(value.abs() * MAX_REACH)
        });
        let intervals = self
            .estimates
            .iter()
            .filter_map(|estimate| estimate.interval);
        let bounds = intervals.flat_map(|(low, high)| [low.max(-reach), high.min(reach)]);
        let scale = Scale::linear_in(values().chain(bounds).collect(), &self.unit, STEPS);
        let left = |value: f64| format!("left:{:.1}%", scale.percent(value));
        output.push(html! {
            figure.intervals.bars[self.has_bars] {
                figcaption { strong { (self.title) } }
                @for estimate in &self.estimates {
                    div.estimate.(estimate.status.css_class()) data-details=(estimate.details) {
                        span.name { (estimate.name) }
                        div.track {
                            i.zero style=(left(0.0)) {}
                            @if let Some((low, high)) = estimate.interval {
                                @let width = scale.percent(high) - scale.percent(low);
                                i.interval.open-low[low < scale.min()].open-high[high > scale.max()]
                                    style=(format!("{};width:{width:.1}%", left(low))) {}
                            }
                            @if let Some(value) = estimate.value {
                                @let width = (scale.percent(value) - scale.percent(0.0)).abs();
                                @if self.has_bars { i.bar style=(format!("{};width:{width:.1}%", left(value.min(0.0)))) {} }
                                @else { i.mean style=(left(value)) {} }
                            }
                        }
                        span.value { (estimate.text) }
                    }
                }
                div.estimate {
                    div.x-axis {
                        @for tick in &scale.ticks { span style=(left(*tick)) { (format_tick(*tick, &self.unit)) } }
                    }
                }
                p.note { (self.note) }
            }
        });
    }
}
