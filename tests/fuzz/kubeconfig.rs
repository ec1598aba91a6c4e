//! Fuzzes kubeconfig parsing: arbitrary text yields an error or a target. No referenced file is read, no credential
//! plugin is run and no server is contacted.
#![no_main]

use std::sync::LazyLock;

use kperf_cluster::{TargetSource, resolve};
use libfuzzer_sys::fuzz_target;
use tokio::runtime::{Builder, Runtime};

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    let runtime = Builder::new_current_thread().enable_all().build();
    runtime.expect("cannot create the Tokio runtime")
});

fuzz_target!(|text: &str| {
    let Ok(TargetSource::Text(mut config)) = TargetSource::from_kubeconfig_text(text) else {
        return;
    };
    let clusters = config.clusters.iter_mut();
    for cluster in clusters.flat_map(|named| &mut named.cluster) {
        cluster.certificate_authority = None;
    }
    for user in config
        .auth_infos
        .iter_mut()
        .flat_map(|named| &mut named.auth_info)
    {
        user.client_certificate = None;
        user.client_key = None;
        user.token_file = None;
        user.exec = None;
        user.auth_provider = None;
    }
    if let Err(error) = RUNTIME.block_on(resolve(&TargetSource::Text(config))) {
        assert!(!error.to_string().is_empty());
    }
});
