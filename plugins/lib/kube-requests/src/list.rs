//! kperf's `quorumList` and `staleList`: repeatedly lists a collection. As in kperf, only the first page is read,
//! unless `allPages` is set.

use kperf_sdk::generator::prelude::*;

use crate::{Query, Resource, base_query, template};

/// Defines the configuration of a collection request: the common fields, plus the given ones.
macro_rules! config {
    ($(#[$about:meta])* $name:ident { $($(#[$meta:meta])* $own:ident: $type:ty,)* }) => {
        #[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
        $(#[$about])*
        #[serde(rename_all = "camelCase", deny_unknown_fields)]
        pub struct $name {
            /// API group; empty for the core group.
            #[serde(default)]
            pub group: String,
            /// API version, for example `v1`.
            #[schemars(length(min = 1))]
            pub version: String,
            /// Lower-case plural resource name, for example `pods`.
            #[schemars(length(min = 1))]
            pub resource: String,
            /// Namespace; empty for all namespaces.
            #[serde(default)]
            pub namespace: String,
            $($(#[$meta])* pub $own: $type,)*
            /// Label selector, for example `app=web`.
            #[serde(default)]
            pub selector: String,
            /// Deprecated alias of `selector`.
            #[serde(default)]
            #[schemars(extend("deprecated" = true))]
            pub seletor: String,
            /// Field selector, for example `spec.nodeName=node-1`.
            #[serde(default)]
            pub field_selector: String,
        }

        impl $name {
            /// Validates the fields, sets the query's selectors, and returns the collection's path.
            pub fn check(&self, query: &mut Query) -> Result<String, Failure> {
                let resource = Resource::new(&self.group, &self.version, &self.resource)?;
                let selector = match (&*self.selector, &*self.seletor) {
                    (selector, "") => selector,
                    ("", seletor) => seletor,
                    (selector, seletor) if selector == seletor => selector,
                    _ => {
                        let message =
                            "`selector` and its deprecated, misspelt alias `seletor` are set to different values; remove `seletor`";
                        return Err(Failure::invalid_config("seletor", message));
                    }
                };
                query
                    .set("labelSelector", selector)
                    .set("fieldSelector", &*self.field_selector);
                Ok(resource.path(&self.namespace))
            }
        }
    };
}

config! {
    /// Which objects to list.
    #[schemars(extend("x-predictable" = true, "x-grants" = ["list:{resource}.{group}@{namespace}"]))]
    ListConfig {
        /// Maximum number of objects in a response; 0 means no limit.
        #[serde(default)]
        #[schemars(range(min = 0))]
        limit: i64,
        /// Fetch every page of a list with a `limit`, and measure all pages as one request.
        #[serde(default)]
        all_pages: bool,
    }
}

config! {
    /// Which objects to list with a streaming watch.
    // kube-apiserver authorises a watch that starts with a list as just a watch; other servers may require both verbs.
    #[schemars(extend("x-predictable" = true, "x-grants" = ["list,watch:{resource}.{group}@{namespace}"]))]
    WatchListConfig {
        /// Read at most this many bytes per second, to simulate a slow client. The server has to buffer the rest.
        #[serde(default)]
        bytes_per_second: u32,
    }
}

config! {
    /// Which objects to watch.
    #[schemars(extend("x-predictable" = true, "x-grants" = ["list,watch:{resource}.{group}@{namespace}"]))]
    WatchConfig {
        /// Resource version to watch from, such as a list's `metadata.resourceVersion`. If omitted, the watch starts
        /// with the existing objects.
        #[serde(default, skip_serializing_if = "Value::is_null")]
        #[schemars(extend("type" = ["string", "integer"]))]
        resource_version: Value,
        /// Number of watches that start from `resourceVersion`, which eventually expires on the server; later watches
        /// start with the existing objects. 0 means all watches.
        #[serde(default)]
        resumed: u32,
        /// How long each watch is held open, in seconds, unless `watchers` is set. Servers close watches on their own after half an hour or more.
        #[serde(default = "default_hold_seconds")]
        #[schemars(range(min = 1, max = 86400))]
        hold_seconds: u32,
        /// Number of watches to hold open for the whole load, leaving all other clients to the load's other requests. 0
        /// starts a new watch each time this request is selected.
        #[serde(default)]
        watchers: u32,
        /// Read at most this many bytes per second, to simulate a slow client. The server has to buffer the rest. 0
        /// means no limit.
        #[serde(default)]
        bytes_per_second: u32,
    }
}

/// Limits the rate at which the host reads responses; 0 means no limit.
pub fn with_read_rate_limit(template: Template, bytes_per_second: u32) -> Template {
    match bytes_per_second {
        0 => template,
        bytes => template.hint("bytes-per-second", bytes.to_string()),
    }
}

fn default_hold_seconds() -> u32 {
    60
}

/// Lists a collection from etcd, or with `STALE` from the API server's watch cache (`resourceVersion=0`).
#[derive(Debug)]
pub struct List<const STALE: bool>(TemplateId);

impl<const STALE: bool> Generator for List<STALE> {
    type Config = ListConfig;

    fn default_config() -> Option<Value> {
        Some(json!({"version": "v1", "resource": "pods"}))
    }

    fn open(
        context: &OpenContext,
        config: ListConfig,
        templates: &mut Templates,
    ) -> Result<Self, Failure> {
        let mut query = base_query(context);
        let path = config.check(&mut query)?;
        if config.limit < 0 {
            return Err(Failure::invalid_config("limit", "limit must >= 0"));
        }
        if config.all_pages && STALE {
            let message = "allPages is not supported for a stale list, which returns all objects in one response";
            return Err(Failure::invalid_config("allPages", message));
        }
        if config.limit > 0 && STALE {
            return Err(Failure::invalid_config(
                "limit",
                "stale list doesn't support pagination option: \
                 https://github.com/kubernetes/kubernetes/issues/108003",
            ));
        }
        if config.limit > 0 {
            query.set("limit", config.limit.to_string());
        } else if config.all_pages {
            let message = "allPages requires a `limit` above 0; without one, all objects are returned in one response";
            return Err(Failure::invalid_config("allPages", message));
        }
        if STALE {
            query.set("resourceVersion", "0");
        }
        let mut list = template("LIST", "GET", &path, &query);
        if config.all_pages {
            "pages".clone_into(&mut list.kind);
            list.series.push_str(" (all pages)");
        }
        Ok(Self(templates.add(list)))
    }

    fn next(&mut self, batch: &mut Batch) -> Result<(), Failure> {
        batch.fill(self.0);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
