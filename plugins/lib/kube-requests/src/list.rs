//! kperf's `quorumList` and `staleList`: a collection, again and again. As in kperf, only the first page is read, unless
//! `allPages` is set.

use kperf_sdk::generator::prelude::*;

use crate::{Query, Resource, base_query, template};

/// Defines the configuration of a request for a collection: the fields that all have, and those of this one.
macro_rules! config {
    ($(#[$about:meta])* $name:ident { $($(#[$meta:meta])* $own:ident: $type:ty,)* }) => {
        $(#[$about])*
        #[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
        #[serde(rename_all = "camelCase", deny_unknown_fields)]
        pub struct $name {
            /// API group; empty for the core group.
            #[serde(default)]
            pub group: String,
            /// API version, for example `v1`.
            #[schemars(length(min = 1))]
            pub version: String,
            /// Plural lower-case name, for example `pods`.
            #[schemars(length(min = 1))]
            pub resource: String,
            /// Namespace; empty for all.
            #[serde(default)]
            pub namespace: String,
            $($(#[$meta])* pub $own: $type,)*
            /// Label selector, for example `app=web`.
            #[serde(default)]
            pub selector: String,
            /// Older spelling of `selector`.
            #[serde(default)]
            #[schemars(extend("deprecated" = true))]
            pub seletor: String,
            /// Field selector, for example `spec.nodeName=node-1`.
            #[serde(default)]
            pub field_selector: String,
        }

        impl $name {
            /// Checks the fields, sets the query's selectors, and returns the collection's path.
            pub fn check(&self, query: &mut Query) -> Result<String, Failure> {
                let resource = Resource::new(&self.group, &self.version, &self.resource)?;
                let selector = match (&*self.selector, &*self.seletor) {
                    (selector, "") => selector,
                    ("", seletor) => seletor,
                    (selector, seletor) if selector == seletor => selector,
                    _ => {
                        let message =
                            "selector and its older spelling seletor are both set, and differ";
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
    ListConfig {
        /// Maximum number of objects in an answer; 0 = all.
        #[serde(default)]
        #[schemars(range(min = 0))]
        limit: i64,
        /// Follow a list with a `limit` page by page to its end, and measure all pages as one request.
        #[serde(default)]
        all_pages: bool,
    }
}

config! {
    /// Which objects to list by watching.
    WatchListConfig {
        /// Read only so many bytes a second, as a slow client does. The server has to keep the rest.
        #[serde(default)]
        bytes_per_second: u32,
    }
}

config! {
    /// Which objects to watch.
    WatchConfig {
        /// Version after which changes are sent, such as a list's `metadata.resourceVersion`. Without it, the watch begins with
        /// the objects that there are.
        #[serde(default, skip_serializing_if = "Value::is_null")]
        #[schemars(extend("type" = ["string", "integer"]))]
        resource_version: Value,
        /// Only so many watches begin after `resourceVersion`, which the server forgets in time; later ones begin with the objects
        /// that there are. 0 = all.
        #[serde(default)]
        resumed: u32,
        /// How long each watch is held. Servers end one by themselves after half an hour or more.
        #[serde(default = "default_hold_seconds")]
        #[schemars(range(min = 1, max = 86400))]
        hold_seconds: u32,
        /// Hold so many watches as long as the load goes on, and leave all other clients to the other requests of the load. 0 =
        /// begin a new watch at each turn.
        #[serde(default)]
        watchers: u32,
        /// Read only so many bytes a second, as a slow client does. The server has to keep the rest. 0 = as fast as they come.
        #[serde(default)]
        bytes_per_second: u32,
    }
}

/// Lets the host read the answers slowly; 0 = as fast as they come.
pub fn read_slowly(template: Template, bytes_per_second: u32) -> Template {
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
            let message = "a stale list has no pages: all objects come in one answer";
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
            let message = "allPages needs a limit: without one, all objects come in one answer";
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
