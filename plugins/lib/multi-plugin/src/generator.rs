//! Several generators in one component. They cannot receive outcomes or schedule their requests.

use std::marker::PhantomData;

use kperf_sdk::{
    Failure,
    bindings::{
        exports::kperf::{core::identity, workload::generator as world},
        kperf::core::vocabulary::PluginInfo,
    },
    config,
    generator::{self, Batch, OpenContext, Templates},
    identity::Identity,
    serde_json::Value,
};

use crate::{info, select_plugin};

pub trait Generators: 'static {
    /// All generators of the component; at least one.
    const ALL: &'static [Generator];
}

/// Fills a batch, as [`generator::Generator::next`] does.
type Next = Box<dyn FnMut(&mut Batch) -> Result<(), Failure>>;

#[derive(Clone, Copy, Debug)]
pub struct Generator {
    name: &'static str,
    summary: &'static str,
    schema: fn() -> Value,
    open: fn(&OpenContext, &str, &mut Templates) -> Result<Next, Failure>,
}

impl Generator {
    /// Registers the generator `G` under one of the names in `package.metadata.kperf.plugins` of `Cargo.toml`.
    #[must_use]
    pub const fn new<G: generator::Generator>(name: &'static str, summary: &'static str) -> Self {
        Self {
            name,
            summary,
            schema: || config::schema::<G::Config>(G::default_config()),
            open: |context, config, templates| {
                let mut generator = G::open(context, config::parse(config)?, templates)?;
                Ok(Box::new(move |batch: &mut Batch| generator.next(batch)))
            },
        }
    }
}

/// Exports the generators of a type that implements [`Generators`].
#[macro_export]
macro_rules! export_generators {
    ($generators:ty) => {
        kperf_sdk::__export!(
            world: GENERATOR, "component-type:kperf:generator",
            exports: [workload::generator => __export_kperf_workload_generator_0_1_1_cabi],
            plugin: $crate::generator::Component, $generators
        );
    };
}

fn selected<T: Generators>() -> &'static Generator {
    select_plugin(T::ALL, |generator| generator.name)
}

/// The opened generator that the program name selects.
pub struct Selected<T>(Next, PhantomData<T>);

impl<T: Generators> generator::Generator for Selected<T> {
    type Config = Value;

    fn open(
        context: &OpenContext,
        config: Value,
        templates: &mut Templates,
    ) -> Result<Self, Failure> {
        let next = (selected::<T>().open)(context, &config.to_string(), templates)?;
        Ok(Self(next, PhantomData))
    }

    fn next(&mut self, batch: &mut Batch) -> Result<(), Failure> {
        (self.0)(batch)
    }
}

/// The component that [`export_generators!`] exports.
#[derive(Debug)]
pub struct Component<T, I>(PhantomData<(T, I)>);

impl<T: Generators, I: Identity> identity::Guest for Component<T, I> {
    fn describe() -> PluginInfo {
        let generator = selected::<T>();
        info::<I>(generator.name, generator.summary, &(generator.schema)())
    }
}

impl<T: Generators, I: Identity> world::Guest for Component<T, I> {
    type Source = generator::Source<Selected<T>>;

    fn open(context: OpenContext, config: String) -> Result<world::Opened, Failure> {
        <generator::Component<Selected<T>, I> as world::Guest>::open(context, config)
    }
}
