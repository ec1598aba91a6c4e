//! Holds watches open, as controllers do. The more watches there are, the more work each object change causes for the
//! server.
//!
//! Each client holds one watch open, and starts the next one when that watch expires. With `watchers`, that many
//! watches run concurrently with the load's other requests, such as the writes that they observe.

use std::time::Duration;

use kperf_sdk::generator::prelude::*;
use kube_requests::{
    Query,
    list::{WatchConfig, with_read_rate_limit},
    template,
};

/// The maximum watch duration that the host allows. The host closes watches when the load ends.
const MAX_WATCH_DURATION: Duration = Duration::from_secs(24 * 3600);

struct Watch {
    template: TemplateId,
    /// The template with the configured `resourceVersion`.
    resumed_template: TemplateId,
    /// Number of watches that have yet to start with `resumed_template`. They start before all others.
    resumed_remaining: u32,
    /// Number of watches that have yet to start; `None` means unlimited.
    remaining: Option<u32>,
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
        let share = |total| shard_share(total, context);
        let (hold, remaining) = match config.watchers {
            0 => (Duration::from_secs(config.hold_seconds.into()), None),
            total => (MAX_WATCH_DURATION, Some(share(total))),
        };
        let mut written_keys = context.label("written-keys").unwrap_or_default().split(',');
        let warning = if config.resumed > 0 && version.is_empty() {
            Some(
                "`resumed` has no effect without `resourceVersion`; set `resourceVersion`, or remove the key",
            )
        } else if config.watchers > 0 && written_keys.any(|key| key == "holdSeconds") {
            Some(
                "`holdSeconds` has no effect, because `watchers` stay open for the whole load; remove one of the keys",
            )
        } else {
            None
        };
        let mut add = |query: &Query| {
            let base = template("WATCH", "GET", &path, query);
            let mut watch = Template::watch(base.series, base.path, hold);
            if let Some(warning) = warning {
                watch = watch.hint("config-warning", warning);
            }
            templates.add(with_read_rate_limit(watch, config.bytes_per_second))
        };
        // With `resumed`, only the first watches have the `resourceVersion`. Without it, all watches do.
        let later = (config.resumed > 0).then(|| add(&query));
        query.set("resourceVersion", version);
        let first = add(&query);
        Ok(Self {
            template: later.unwrap_or(first),
            resumed_template: first,
            resumed_remaining: share(config.resumed).min(remaining.unwrap_or(u32::MAX)),
            remaining,
        })
    }

    fn next(&mut self, batch: &mut Batch) -> Result<(), Failure> {
        while self.resumed_remaining > 0 && batch.has_room() {
            batch.request(self.resumed_template);
            self.resumed_remaining -= 1;
            self.remaining = self.remaining.map(|remaining| remaining - 1);
        }
        let Some(remaining) = &mut self.remaining else {
            batch.fill(self.template);
            return Ok(());
        };
        while *remaining > 0 && batch.has_room() {
            batch.request(self.template);
            *remaining -= 1;
        }
        if *remaining == 0 {
            batch.finish();
        }
        Ok(())
    }
}

/// Divides watches between the runners of a split load, and then between the shards. Like clients, each runner gets at least one.
fn shard_share(total: u32, context: &OpenContext) -> u32 {
    let share = |total: u32, index: u32, count: u32| {
        total / count.max(1) + u32::from(index < total % count.max(1))
    };
    let number = |key| context.label(key)?.parse().ok();
    let runner_share = match (context.label("split"), number("runner"), number("runners")) {
        (Some(_), Some(index), Some(count)) => share(total, index, count).max(total.min(1)),
        _ => total,
    };
    share(runner_share, context.shard, context.shards)
}

kperf_sdk::export_generator!(Watch);

#[cfg(test)]
mod tests;
