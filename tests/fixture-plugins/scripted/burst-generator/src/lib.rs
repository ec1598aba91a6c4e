//! A reactive generator that sends 1000 requests for random pods in five bursts.

use std::{iter::StepBy, ops::Range};

use kperf_sdk::generator::prelude::*;

#[derive(Deserialize, JsonSchema)]
#[serde(crate = "kperf_sdk::serde", deny_unknown_fields)]
#[schemars(extend("x-shares-schedule" = env!("CARGO_PKG_NAME") == "bursts-shared"))]
struct Config {
    /// Each shard sends only its share.
    #[serde(default)]
    divide: bool,
}

struct Bursts {
    get: TemplateId,
    random: Random,
    to_schedule: StepBy<Range<u64>>,
    to_send: usize,
}

impl Generator for Bursts {
    type Config = Config;

    fn open(
        context: &OpenContext,
        config: Config,
        templates: &mut Templates,
    ) -> Result<Self, Failure> {
        let (shard, shards) = if config.divide {
            (context.shard, context.shards)
        } else {
            (0, 1)
        };
        let numbers = (u64::from(shard)..1000).step_by(shards as usize);
        Ok(Self {
            get: templates.add(Template::get("GET pod", "")),
            random: context.random(),
            to_send: numbers.clone().count(),
            to_schedule: numbers,
        })
    }

    fn next(&mut self, batch: &mut Batch) -> Result<(), Failure> {
        while batch.has_room() && self.to_send > 0 {
            self.to_send -= 1;
            let pod = self.random.below(100);
            batch
                .request(self.get)
                .path(("/api/v1/namespaces/ns-0/pods/pod-", pod));
        }
        if self.to_send == 0 {
            batch.finish();
        }
        Ok(())
    }
}

impl ReactiveGenerator for Bursts {
    fn observe(&mut self, _: &Outcomes) -> Result<(), Failure> {
        Ok(())
    }
}

impl ReplayGenerator for Bursts {
    fn schedule(&mut self, limit: u32) -> Result<Vec<u64>, Failure> {
        let numbers = self.to_schedule.by_ref().take(limit as usize);
        Ok(numbers.map(|number| number / 200 * 200_000_000).collect())
    }
}

kperf_sdk::export_generator!(Bursts: ReactiveGenerator + ReplayGenerator);
