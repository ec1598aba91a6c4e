//! Adds a scenario's role and results to its configuration schema. Several scenarios share one configuration type.

use std::borrow::Cow;

use kperf_sdk::benchmark::prelude::*;
use schemars::{Schema, SchemaGenerator};

use crate::Scenario;

const RESULTS: [&str; 6] = [
    "job_completion",
    "jobs_begun",
    "jobs_completed",
    "restarts_completed",
    "watches",
    "watch_events",
];

#[derive(Deserialize)]
#[serde(crate = "kperf_sdk::serde", transparent, bound = "")]
pub(crate) struct ScenarioConfig<S: Scenario>(pub(crate) S::Config);

impl<S: Scenario> JsonSchema for ScenarioConfig<S> {
    fn schema_name() -> Cow<'static, str> {
        S::Config::schema_name()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let mut schema = S::Config::json_schema(generator);
        schema.insert("x-setup".to_owned(), json!({"marked": true}));
        schema.insert("x-evaluates-failures".to_owned(), true.into());
        schema.insert("x-results".to_owned(), json!(RESULTS));
        schema.insert(
            "x-metrics".to_owned(),
            json!({"watch_events": {"summary": "verbose"}}),
        );
        if let Some(order) = S::ORDER {
            schema.insert("x-role".to_owned(), "scenario".into());
            schema.insert("x-order".to_owned(), order.into());
        }
        schema
    }
}
