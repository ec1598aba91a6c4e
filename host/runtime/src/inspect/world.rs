//! The kinds of plugins.

use std::fmt;

/// The kind of a plugin, recognised by the interfaces that it exports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum World {
    Generator,
    /// A generator that receives the outcomes of its requests.
    ReactiveGenerator,
    /// A generator that sets the time of each request.
    ReplayGenerator,
    ReactiveReplayGenerator,
    /// A generator whose requests depend on the previous response.
    WorkflowGenerator,
    Exporter,
    Benchmark,
    Tool,
}

impl World {
    const ALL: [Self; 8] = [
        Self::Generator,
        Self::ReactiveGenerator,
        Self::ReplayGenerator,
        Self::ReactiveReplayGenerator,
        Self::WorkflowGenerator,
        Self::Exporter,
        Self::Benchmark,
        Self::Tool,
    ];

    pub(crate) fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|world| world.as_str() == name)
    }

    /// The world's name in the WIT.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Generator => "generator",
            Self::ReactiveGenerator => "reactive-generator",
            Self::ReplayGenerator => "replay-generator",
            Self::ReactiveReplayGenerator => "reactive-replay-generator",
            Self::WorkflowGenerator => "workflow-generator",
            Self::Exporter => "exporter",
            Self::Benchmark => "benchmark",
            Self::Tool => "tool",
        }
    }

    /// The world with an article, such as `an exporter` or `a tool`.
    #[must_use]
    pub fn with_article(self) -> String {
        let article = if self == Self::Exporter { "an" } else { "a" };
        format!("{article} {self}")
    }

    #[must_use]
    pub fn is_generator(self) -> bool {
        matches!(
            self,
            Self::Generator
                | Self::ReactiveGenerator
                | Self::ReplayGenerator
                | Self::ReactiveReplayGenerator
                | Self::WorkflowGenerator
        )
    }
}

impl fmt::Display for World {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
