//! Holds watches open, as controllers do. The more watches there are, the more work each object change causes for the
//! server.
//!
//! Each client holds one watch open, and starts the next one when that watch expires. With `watchers`, that many
//! watches run concurrently with the load's other requests, such as the writes that they observe.

use std::time::Duration;

use kperf_sdk::generator::prelude::*;
use kube_requests::{
    Query,
    list::{WatchConfig, read_slowly},
    template,
};

/// The maximum watch duration that the host allows. The host closes watches when the load ends.
const WHOLE_LOAD: Duration = Duration::from_secs(24 * 3600);

struct Watch {
    template: TemplateId,
    /// The template of the initial watches, if it differs from that of later ones, and how many of them have yet to
    /// start.
    resumed: (TemplateId, u32),
    /// Number of watches that have yet to start; `None` means unlimited.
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
