//! kperf's `watchList`: a watch that receives initial events, and completes successfully at the bookmark that ends
//! them.

use kperf_sdk::generator::prelude::*;
use kube_requests::{
    base_query,
    list::{WatchListConfig, with_read_rate_limit},
    template,
};

pub(crate) struct WatchList(TemplateId);

impl Generator for WatchList {
    type Config = WatchListConfig;

    fn default_config() -> Option<Value> {
        Some(json!({"version": "v1", "resource": "configmaps"}))
    }

    fn open(
        context: &OpenContext,
        config: WatchListConfig,
        templates: &mut Templates,
    ) -> Result<Self, Failure> {
        let mut query = base_query(context);
        let path = config.check(&mut query)?;
        query
            .set("watch", "true")
            .set("sendInitialEvents", "true")
            .set("resourceVersionMatch", "NotOlderThan")
            .set("allowWatchBookmarks", "true");
        let mut watch = template("WATCHLIST", "GET", &path, &query);
        "watch-list".clone_into(&mut watch.kind);
        let watch = with_read_rate_limit(watch, config.bytes_per_second);
        Ok(Self(templates.add(watch)))
    }

    fn next(&mut self, batch: &mut Batch) -> Result<(), Failure> {
        batch.fill(self.0);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
