//! The images on every node.

/// The default image of the release's Containerfile, with the binary under test.
pub(crate) const KPERF_HOST: &str = "localhost/kperf-host:test";
/// The `worker` image of the release's Containerfile, with iperf3 and qperf.
pub(crate) const WORKER: &str = "localhost/kperf-host-worker:test";
/// The default image of node pools.
pub(crate) const KWOK: &str = kperf_cluster::nodepool::KWOK_IMAGE;
/// The default image of workload pods. It runs as user 65535.
pub(crate) const PAUSE: &str = "registry.k8s.io/pause:3.10";
