//! kperf's request types, in one component, so that a profile that mixes them is compiled only once.
//!
//! `postDel` has its own component, because it reacts to responses and therefore has another world.

use kube_requests::{get::Get, list::List};
use multi_plugin::generator::{Generator, Generators};

mod get_pod_log;
mod patch;
mod put;
mod watch_list;

struct RequestTypes;

impl Generators for RequestTypes {
    const ALL: &'static [Generator] = &[
        Generator::new::<List<false>>(
            "quorum_list",
            "Lists objects with a consistent read, one page.",
        ),
        Generator::new::<get_pod_log::GetPodLog>("get_pod_log", "Reads the log of one pod."),
        Generator::new::<patch::Patch>("patch", "Patches random objects of a key space."),
        Generator::new::<put::Put>("put", "Replaces random ConfigMaps of a key space."),
        Generator::new::<Get<false>>("quorum_get", "Gets one object with a consistent read."),
        Generator::new::<Get<true>>(
            "stale_get",
            "Gets one object from the API server's watch cache (resourceVersion=0).",
        ),
        Generator::new::<List<true>>(
            "stale_list",
            "Lists objects from the API server's watch cache (resourceVersion=0).",
        ),
        Generator::new::<watch_list::WatchList>(
            "watch_list",
            "Lists objects with a streaming list (a watch with sendInitialEvents).",
        ),
    ];
}

multi_plugin::export_generators!(RequestTypes);
