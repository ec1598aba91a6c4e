//! The repetitions after which a gate is evaluated, if it repeats until it has decided (a group sequential test).
//!
//! Every look is a chance of a wrong decision, so the looks share the significance levels equally (Bonferroni
//! correction). A few looks at growing distances cost less sensitivity than a look after every repetition.

const LOOKS: [usize; 6] = [MIN_REPETITIONS, 5, 7, 10, 14, MAX_REPETITIONS];
pub const MIN_REPETITIONS: usize = 3;
pub const MAX_REPETITIONS: usize = 20;

/// How the number of runs was chosen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Stopping {
    /// Before the first run.
    #[default]
    Fixed,
    /// By repeating until the gate had decided.
    Sequential,
}

impl Stopping {
    pub(crate) fn looks(self) -> f64 {
        match self {
            Self::Fixed => 1.0,
            Self::Sequential => LOOKS.len() as f64,
        }
    }
}

/// Returns the total number of repetitions at the next look, or `None` after the last look.
pub fn next_look(repetitions: usize) -> Option<usize> {
    LOOKS.into_iter().find(|look| *look > repetitions)
}
