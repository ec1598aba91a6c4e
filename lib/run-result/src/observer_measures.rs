//! Names the measures that an observer with `groups` returns to its benchmark. They are no metrics of a report.

/// One sum of a group: the increase of a counter, or the peak of a gauge. The label `metric` has the name of its samples.
pub const GROUP_MEASURE: &str = "observer_group";
/// The share of the period in which this machine had no idle CPU.
pub const SATURATION_MEASURE: &str = "observer_machine_saturation";

pub fn covers(name: &str) -> bool {
    matches!(name, GROUP_MEASURE | SATURATION_MEASURE)
}
