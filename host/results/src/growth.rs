//! The metric `component_growth`: how much of a resource a component gains per 1,000 finished objects.

use kperf_report::Metric;
use run_result::{growth::RESOURCE_LABEL, names::metric};

/// A growth refers to this many objects.
pub const PER_OBJECTS: f64 = 1000.0;

const MIB: f64 = 1024.0 * 1024.0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    Goroutines,
    /// The live heap of a Go program.
    Heap,
    /// As in `component_memory`.
    Memory,
    /// Open file descriptors.
    Files,
}

impl Resource {
    pub const ALL: [Self; 4] = [Self::Goroutines, Self::Heap, Self::Memory, Self::Files];

    /// Parses the value of [`RESOURCE_LABEL`].
    pub fn from_label(label: &str) -> Option<Self> {
        let mut resources = Self::ALL.into_iter();
        resources.find(|resource| resource.as_str() == label)
    }

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Goroutines => "goroutines",
            Self::Heap => "heap",
            Self::Memory => "memory",
            Self::Files => "files",
        }
    }

    pub fn unit(self) -> &'static str {
        match self {
            Self::Goroutines | Self::Files => "count",
            Self::Heap | Self::Memory => "bytes",
        }
    }

    /// The growth that healthy controllers may have too. It causes no warning, and no regression in a comparison.
    pub fn min_effect(self) -> f64 {
        match self {
            // Connection pools grow slowly, and a steady population still drifts by up to 1% of the finished objects.
            Self::Goroutines | Self::Files => 20.0,
            // About one copy of each object. client-go's cache of recent Events takes less than half of that.
            Self::Heap => 4.0 * MIB,
            // A garbage-collected process needs about twice its live heap.
            Self::Memory => 2.0 * Self::Heap.min_effect(),
        }
    }
}

/// Returns the resource of a value of `component_growth`, and `None` for any other metric.
pub(crate) fn resource_of(growth: &Metric) -> Option<Resource> {
    let label = growth.label(RESOURCE_LABEL);
    Resource::from_label(label.filter(|_| growth.name == metric::COMPONENT_GROWTH)?)
}
