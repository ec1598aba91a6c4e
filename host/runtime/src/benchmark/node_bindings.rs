//! `kperf:benchmark/nodes`: virtual nodes.

pub use crate::bindings_v0_1::kperf::benchmark::nodes::Pool as NodePool;
use crate::{bindings_v0_1::kperf::benchmark::nodes, host_call_failure::Failure};

host_functions! {
    NodesHost for nodes {
        add_pool(pool: NodePool) -> Result<(), Failure>;
        delete_pool(name: String) -> Result<(), Failure>;
    }
}
