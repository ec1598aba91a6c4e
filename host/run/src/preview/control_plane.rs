//! Adapts the components of `observe: [control-plane]` to the cluster. They are planned as the static pods of kubeadm.

use kperf_cluster::{
    api::json_accessors::array_items,
    observe::{Address, ComponentSpec, Source},
    run_preview::Inspector,
};
use kperf_engine::StopSignal;
use kperf_process::{exit_code::ExitError, terminal::warnings::WarningPrinter};

use super::inspect;
use crate::target::RunTarget;

const EKS_API: &str = "/apis/metrics.eks.amazonaws.com/v1";
const EKS_RESOURCES: [(&str, &str); 2] = [
    ("kube-scheduler", "ksh"),
    ("kube-controller-manager", "kcm"),
];
const STATIC_PODS: &str =
    "/api/v1/namespaces/kube-system/pods?labelSelector=tier%3Dcontrol-plane&resourceVersion=0";
const TOKEN_ADVICE: &str = "\
control-plane: without a service account, the scheduler and the controller manager report only CPU and memory. For their metrics, run
  kubectl create serviceaccount kperf-metrics -n kube-system
  kubectl create clusterrole kperf-metrics --verb=get --non-resource-url=/metrics
  kubectl create clusterrolebinding kperf-metrics --clusterrole=kperf-metrics --serviceaccount=kube-system:kperf-metrics
  and use --observe '{name: control-plane, serviceAccount: kube-system/kperf-metrics}'";

/// Warns about everything that the run cannot observe.
pub(crate) fn locate(
    specs: &mut Vec<ComponentSpec>,
    target: &RunTarget,
    stop: &StopSignal,
    warnings: &WarningPrinter,
) -> Result<(), ExitError> {
    if !specs.iter().any(|spec| spec.is_control_plane) {
        return Ok(());
    }
    inspect(target, stop, async |inspector| {
        adapt(specs, inspector, warnings).await
    })
}

async fn adapt(specs: &mut Vec<ComponentSpec>, inspector: &Inspector, warnings: &WarningPrinter) {
    if inspector.get_json(EKS_API).await.is_ok() {
        return use_eks_api(specs, warnings);
    }
    // If the pods cannot be listed, each component reports the error.
    if let Ok(pods) = inspector.get_json(STATIC_PODS).await {
        let mut missing = Vec::new();
        specs.retain(|spec| {
            let exists = array_items(&pods["items"])
                .any(|pod| pod["metadata"]["labels"]["component"] == spec.name);
            // The source of the usage remains, so that the report has the component without data.
            let is_removed = spec.is_control_plane && !exists && !spec.has_usage();
            missing.extend(is_removed.then(|| spec.name.clone()));
            !is_removed
        });
        if !missing.is_empty() {
            warnings.warn(format_args!(
                "control-plane: cannot observe {}: the cluster has neither their pods of kubeadm nor the metrics API of EKS",
                missing.join(", ")
            ));
        }
    }
    remove_endpoints_without_token(specs, warnings);
}

pub(super) fn remove_endpoints_without_token(
    specs: &mut Vec<ComponentSpec>,
    warnings: &WarningPrinter,
) {
    let count = specs.len();
    specs.retain(|spec| match &spec.source {
        Source::Endpoint(endpoint) if spec.is_control_plane => {
            endpoint.tls.is_none() || endpoint.service_account.is_some()
        }
        _ => true,
    });
    if specs.len() < count {
        warnings.warn(TOKEN_ADVICE);
    }
}

fn use_eks_api(specs: &mut Vec<ComponentSpec>, warnings: &WarningPrinter) {
    warnings.warn(
        "control-plane: EKS exposes selected metrics of the scheduler and the controller manager; their pods and etcd cannot be observed",
    );
    specs.retain_mut(|spec| {
        if !spec.is_control_plane {
            return true;
        }
        let resource = EKS_RESOURCES.iter().find(|(name, _)| *name == spec.name);
        let (Source::Endpoint(endpoint), Some((_, resource))) = (&mut spec.source, resource) else {
            return false;
        };
        if endpoint.service_account.take().is_some() {
            warnings.warn("control-plane: `serviceAccount` is not used on EKS, where the API server authorises the scrapes");
        }
        endpoint.address = Address::ApiServer;
        endpoint.path = format!("{EKS_API}/{resource}/container/metrics");
        endpoint.tls = None;
        true
    });
}
