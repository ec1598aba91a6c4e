//! Plots groups of horizontal stacked bars on one axis. Negative segments extend to the left of zero.

use maud::{Html, Output, ToHtml, html};

use super::{SECONDS, scale::Scale};
use crate::units::{format_seconds, format_tick};

const STEPS: f64 = 5.0;

pub(crate) struct StackedBars {
    pub(crate) title: String,
    pub(crate) groups: Vec<BarGroup>,
    pub(crate) note: String,
}

pub(crate) struct BarGroup {
    /// May be empty.
    pub(crate) heading: String,
    pub(crate) bars: Vec<Bar>,
}

pub(crate) struct Bar {
    pub(crate) name: &'static str,
    pub(crate) segments: Vec<Segment>,
    /// The total as text, next to the bar.
    pub(crate) text: String,
}

pub(crate) struct Segment {
    pub(crate) name: &'static str,
    /// The CSS class that sets the colour.
    pub(crate) class: &'static str,
    pub(crate) seconds: f64,
}

impl Bar {
    /// Returns each segment with its lower and upper end.
    fn stack(&self) -> impl Iterator<Item = (&Segment, f64, f64)> {
        let (mut low, mut high) = (0.0, 0.0);
        self.segments.iter().map(move |segment| {
            if segment.seconds < 0.0 {
                low += segment.seconds;
                (segment, low, low - segment.seconds)
            } else {
                high += segment.seconds;
                (segment, high - segment.seconds, high)
            }
        })
    }

    fn describe(&self, separator: &str) -> String {
        let segments = self.segments.iter();
        let texts: Vec<String> = segments
            .map(|segment| format!("{} {}", segment.name, format_seconds(segment.seconds)))
            .collect();
        texts.join(separator)
    }

    fn render(&self, scale: &Scale) -> Html {
        html! {
            div.estimate data-details=(self.describe("\n")) {
                span.name { (self.name) }
                div.track role="img" aria-label=(self.describe(", ")) {
                    @for (segment, low, high) in self.stack().filter(|(_, low, high)| low < high) {
                        @let (left, right) = (scale.percent(low), scale.percent(high));
                        i.segment.(segment.class) style=(format!("left:{left:.2}%;width:{:.2}%", right - left)) {
                            span { (segment.name) }
                        }
                    }
                    i.zero style=(format!("left:{:.2}%", scale.percent(0.0))) {}
                }
                span.value { (self.text) }
            }
        }
    }
}

impl ToHtml for StackedBars {
    fn append_html_to(&self, output: &mut Output) {
        let bars = || self.groups.iter().flat_map(|group| &group.bars);
        let ends = bars().flat_map(Bar::stack);
        let scale = Scale::linear(ends.flat_map(|(_, low, high)| [low, high]), STEPS);
        let mut legend: Vec<&Segment> = Vec::new();
        for segment in bars().flat_map(|bar| &bar.segments) {
            if legend.iter().all(|key| key.name != segment.name) {
                legend.push(segment);
            }
        }
        output.push(html! {
            figure.intervals.stacked {
                figcaption {
                    strong { (self.title) }
                    @for key in legend { span.key { i.segment.(key.class) {} (key.name) } }
                }
                @for group in &self.groups {
                    @if !group.heading.is_empty() { p.group { (group.heading) } }
                    @for bar in &group.bars { (bar.render(&scale)) }
                }
                div.estimate {
                    div.x-axis {
                        @for tick in &scale.ticks {
                            span style=(format!("left:{:.2}%", scale.percent(*tick))) { (format_tick(*tick, SECONDS)) }
                        }
                    }
                }
                p.note { (self.note) }
            }
        });
    }
}
