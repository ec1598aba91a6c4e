//! Several measurement tools, or several modes of one tool, in one component.

use std::marker::PhantomData;

use kperf_sdk::{
    Failure,
    bindings::{
        exports::kperf::{core::identity, tool::tool as world},
        kperf::core::vocabulary::PluginInfo,
    },
    config,
    identity::Identity,
    serde_json::Value,
    tool::{self, Output, Plan, PlanContext, Reading},
};

use crate::{info, select_plugin};

pub trait Tools: 'static {
    /// All tools of the component; at least one.
    const ALL: &'static [Tool];
}

#[derive(Clone, Copy, Debug)]
pub struct Tool {
    name: &'static str,
    summary: &'static str,
    schema: fn() -> Value,
    plan: fn(PlanContext, String) -> Result<Plan, Failure>,
    parse: fn(Output) -> Result<Vec<Reading>, Failure>,
}

impl Tool {
    /// Registers the tool `T` under one of the names in `package.metadata.kperf.plugins` of `Cargo.toml`.
    #[must_use]
    pub const fn new<T: tool::Tool>(name: &'static str, summary: &'static str) -> Self {
        Self {
            name,
            summary,
            schema: || config::schema::<T::Config>(T::default_config()),
            plan: |context, config| T::plan(&context, config::parse(&config)?),
            parse: |output| T::parse(&output),
        }
    }
}

/// Exports the tools of a type that implements [`Tools`].
#[macro_export]
macro_rules! export_tools {
    ($tools:ty) => {
        kperf_sdk::__export!(
            world: TOOL, "component-type:kperf:tool",
            exports: [tool::tool => __export_kperf_tool_tool_0_1_0_cabi],
            plugin: $crate::tool::Component, $tools
        );
    };
}

/// The component that [`export_tools!`] exports.
#[derive(Debug)]
pub struct Component<T, I>(PhantomData<(T, I)>);

fn selected<T: Tools>() -> &'static Tool {
    select_plugin(T::ALL, |tool| tool.name)
}

impl<T: Tools, I: Identity> identity::Guest for Component<T, I> {
    fn describe() -> PluginInfo {
        let tool = selected::<T>();
        info::<I>(tool.name, tool.summary, &(tool.schema)())
    }
}

impl<T: Tools, I: Identity> world::Guest for Component<T, I> {
    fn plan(context: PlanContext, config: String) -> Result<Plan, Failure> {
        (selected::<T>().plan)(context, config)
    }

    fn parse(output: Output) -> Result<Vec<Reading>, Failure> {
        (selected::<T>().parse)(output)
    }
}
