//! Gives each class of objects one colour in all charts of a report. The lines of a class differ in their dash pattern.

use kperf_sdk::report::Report;
use run_result::group_by;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LineStyle {
    pub(crate) colour: usize,
    pub(crate) pattern: usize,
}

/// Returns the style of each line of a chart, given its class and the quantity that it shows. Unless the report has several
/// classes and the line belongs to one, the line has a colour of its own.
pub(crate) fn of_lines(report: &Report, lines: &[(Option<&str>, &str)]) -> Vec<LineStyle> {
    let classes = group_by(&report.distributions, |latency| latency.label("class"));
    let quantities = group_by(lines, |(class, quantity)| class.map(|_| *quantity));
    let styles = lines.iter().enumerate().map(|(index, (class, quantity))| {
        let colour = classes.iter().position(|(name, _)| Some(*name) == *class);
        let pattern = quantities.iter().position(|(name, _)| name == quantity);
        match colour.zip(pattern).filter(|_| classes.len() > 1) {
            Some((colour, pattern)) => LineStyle { colour, pattern },
            None => LineStyle {
                colour: index,
                pattern: 0,
            },
        }
    });
    styles.collect()
}
