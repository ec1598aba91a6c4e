//! Holds watches open, as controllers do: the more there are, the more work each change of an object is for the server.
//!
//! Each client keeps one watch open; when its time is over, it begins the next one. With `watchers`, there are so many watches
//! beside the other requests of a load, such as the writes that they hear of.

use std::time::Duration;

use kperf_sdk::generator::prelude::*;
use kube_requests::{
    Query,
    list::{WatchConfig, read_slowly},
    template,
};

/// The host's longest time for a watch, which it ends with the load.
const WHOLE_LOAD: Duration = Duration::from_secs(24 * 3600);

struct Watch {
    template: TemplateId,
    /// The first watches, if they differ from later ones, and how many of them are still to begin.
    resumed: (TemplateId, u32),
    /// Number of watches to begin; none = no limit.
    left: Option<u32>,
}

impl Generator for Watch {
    type Config = WatchConfig;

    fn default_config() -> Option<Value> {
        Some(json!({"version": "v1", "resource": "pods"}))
    }

    fn open(
        context: &OpenContext,
        config: WatchConfig,
        templates: &mut Templates,
    ) -> Result<Self, Failure> {
        let mut query = Query::default();
        let path = config.check(&mut query)?;
        let version = match &config.resource_version {
            Value::String(version) => version.clone(),
            Value::Number(version) => version.to_string(),
            _ => String::new(),
        };
        query
            .set("watch", "true")
            .set("allowWatchBookmarks", "true");
        let shards = context.shards.max(1);
        let share = |all: u32| all / shards + u32::from(context.shard < all % shards);
        let (hold, left) = match config.watchers {
            0 => (Duration::from_secs(config.hold_seconds.into()), None),
            all => (WHOLE_LOAD, Some(share(all))),
        };
        let mut add = |query: &Query| {
            let shape = template("WATCH", "GET", &path, query);
            let watch = Template::watch(shape.series, shape.path, hold);
            templates.add(read_slowly(watch, config.bytes_per_second))
        };
        let later = (config.resumed > 0).then(|| add(&query));
        query.set("resourceVersion", version);
        let first = add(&query);
        Ok(Self {
            template: later.unwrap_or(first),
            resumed: (first, share(config.resumed).min(left.unwrap_or(u32::MAX))),
            left,
        })
    }

    fn next(&mut self, batch: &mut Batch) -> Result<(), Failure> {
        let (first, resumed) = &mut self.resumed;
        while *resumed > 0 && batch.has_room() {
            batch.request(*first);
            *resumed -= 1;
            self.left = self.left.map(|left| left - 1);
        }
        let Some(left) = &mut self.left else {
            batch.fill(self.template);
            return Ok(());
        };
        while *left > 0 && batch.has_room() {
            batch.request(self.template);
            *left -= 1;
        }
        if *left == 0 {
            batch.finish();
        }
        Ok(())
    }
}

kperf_sdk::export_generator!(Watch);

#[cfg(test)]
mod tests;
