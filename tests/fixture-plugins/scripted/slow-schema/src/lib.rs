//! A generator with a small schema that takes forever to check: five levels, each an `anyOf` of the next one 200 times.

use std::borrow::Cow;

use kperf_sdk::{
    generator::prelude::*,
    schemars::{Schema, SchemaGenerator},
};

const LEVELS: usize = 5;
const BRANCHES: usize = 200;

#[derive(Deserialize)]
#[serde(crate = "kperf_sdk::serde")]
struct Config {}

impl JsonSchema for Config {
    fn schema_name() -> Cow<'static, str> {
        "Config".into()
    }

    fn inline_schema() -> bool {
        true
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let mut definitions = json!({ format!("level-{LEVELS}"): {"const": "never"} });
        for level in 0..LEVELS {
            let next = json!({"$ref": format!("#/$defs/level-{}", level + 1)});
            definitions[format!("level-{level}")] = json!({"anyOf": vec![next; BRANCHES]});
        }
        let schema = json!({
            "type": "object",
            "properties": {"x": {"$ref": "#/$defs/level-0"}},
            "$defs": definitions,
        });
        schema.try_into().unwrap_or_default()
    }
}

struct Endless(TemplateId);

impl Generator for Endless {
    type Config = Config;

    fn default_config() -> Option<Value> {
        Some(json!({"x": 1}))
    }

    fn open(_: &OpenContext, _: Config, templates: &mut Templates) -> Result<Self, Failure> {
        Ok(Self(templates.add(Template::get("version", "/version"))))
    }

    fn next(&mut self, batch: &mut Batch) -> Result<(), Failure> {
        batch.request(self.0);
        batch.finish();
        Ok(())
    }
}

kperf_sdk::export_generator!(Endless);
