//! The command line of each component. Flags that are not set here keep their upstream defaults.

use crate::{
    Component, Config,
    layout::{Layout, url},
};

/// The flags with the addresses, keys and paths of a control plane, and the flags that would override or bypass them.
const RESERVED_FLAGS: &[&str] = &[
    "advertise-address",
    "advertise-client-urls",
    "authentication-kubeconfig",
    "authorization-kubeconfig",
    "auto-tls",
    "bind-address",
    "cert-dir",
    "cert-file",
    "client-ca-file",
    "client-cert-auth",
    "config",
    "config-file",
    "data-dir",
    "etcd-cafile",
    "etcd-certfile",
    "etcd-keyfile",
    "etcd-servers",
    "etcd-servers-overrides",
    "flex-volume-plugin-dir",
    "initial-advertise-peer-urls",
    "initial-cluster",
    "key-file",
    "kubeconfig",
    "listen-client-http-urls",
    "listen-client-urls",
    "listen-metrics-urls",
    "listen-peer-urls",
    "master",
    "name",
    "node-ip",
    "node-port",
    "peer-auto-tls",
    "peer-cert-file",
    "peer-client-cert-auth",
    "peer-key-file",
    "peer-trusted-ca-file",
    "root-ca-file",
    "secure-port",
    "server-address",
    "service-account-key-file",
    "service-account-private-key-file",
    "service-account-signing-key-file",
    "tls-cert-file",
    "tls-private-key-file",
    "tls-sni-cert-key",
    "trusted-ca-file",
    "wal-dir",
];

/// Whether only the launcher may set a flag, such as `--bind-address=::` or `bind-address`.
pub fn is_reserved_flag(flag: &str) -> bool {
    RESERVED_FLAGS.contains(&name(flag).as_str())
}

/// Kubernetes components accept `_` for `-`.
pub(crate) fn name(flag: &str) -> String {
    let name = flag.split_once('=').map_or(flag, |(name, _)| name);
    name.trim_start_matches('-').replace('_', "-")
}

/// The launcher's flags and the flags of `config`.
pub(crate) fn arguments(component: Component, layout: &Layout, config: &Config) -> Vec<String> {
    let etcd_port = config
        .etcd_proxy
        .map_or(layout.port(Component::Etcd), |proxy| proxy.port);
    let defaults = match component {
        Component::Etcd => etcd(layout),
        Component::ApiServer => api_server(layout, etcd_port),
        Component::ControllerManager => controller_manager(layout),
        Component::Scheduler => controller(layout, component),
        Component::Kwok => kwok(layout),
    };
    let overrides = config.flags.get(&component).map_or(&[][..], Vec::as_slice);
    let mut arguments = with_overrides(defaults, overrides);
    // These admission plugins rely on the controller manager. A repeated list flag adds to the list.
    if component == Component::ApiServer && !config.starts(Component::ControllerManager) {
        arguments.push("--disable-admission-plugins=ServiceAccount".to_owned());
        if config.starts(Component::Scheduler) {
            arguments.push("--disable-admission-plugins=TaintNodesByCondition".to_owned());
        }
    }
    arguments
}

pub(crate) fn with_overrides(mut flags: Vec<String>, overrides: &[String]) -> Vec<String> {
    let replaced: Vec<String> = overrides.iter().map(|flag| name(flag)).collect();
    flags.retain(|flag| !replaced.contains(&name(flag)));
    flags.extend_from_slice(overrides);
    flags
}

/// Whether etcd with these flags waits for the disk.
pub(crate) fn uses_fsync(etcd_flags: &[String]) -> bool {
    // The spellings of Go's `strconv.ParseBool`.
    etcd_flags
        .iter()
        .filter_map(|flag| flag.strip_prefix("--unsafe-no-fsync="))
        .any(|value| matches!(value.to_lowercase().as_str(), "false" | "f" | "0"))
}

pub(crate) fn file_flag(layout: &Layout, flag: &str, file: &str) -> String {
    format!("--{flag}={}", layout.file(file).display())
}

fn etcd(layout: &Layout) -> Vec<String> {
    let client_url = url(layout.port(Component::Etcd));
    let peer_url = url(layout.etcd_peer_port.number());
    let mut flags = vec![
        "--name=default".to_owned(),
        file_flag(layout, "data-dir", "etcd"),
        format!("--listen-client-urls={client_url}"),
        format!("--advertise-client-urls={client_url}"),
        format!("--listen-peer-urls={peer_url}"),
        format!("--initial-advertise-peer-urls={peer_url}"),
        format!("--initial-cluster=default={peer_url}"),
        // As in envtest. The disk of a laptop or a CI runner says nothing about production, and adds variance.
        "--unsafe-no-fsync=true".to_owned(),
        "--enable-pprof=true".to_owned(),
    ];
    for prefix in ["", "peer-"] {
        flags.extend([
            format!("--{prefix}client-cert-auth=true"),
            file_flag(layout, &format!("{prefix}trusted-ca-file"), "etcd-ca.crt"),
            file_flag(layout, &format!("{prefix}cert-file"), "etcd-server.crt"),
            file_flag(layout, &format!("{prefix}key-file"), "etcd-server.key"),
        ]);
    }
    flags
}

fn secure_serving(layout: &Layout, component: Component) -> Vec<String> {
    vec![
        "--bind-address=127.0.0.1".to_owned(),
        format!("--secure-port={}", layout.port(component)),
        file_flag(layout, "cert-dir", "certificates"),
        file_flag(layout, "tls-cert-file", "server.crt"),
        file_flag(layout, "tls-private-key-file", "server.key"),
        file_flag(layout, "client-ca-file", "ca.crt"),
    ]
}

fn api_server(layout: &Layout, etcd_port: u16) -> Vec<String> {
    let mut flags = secure_serving(layout, Component::ApiServer);
    flags.extend([
        format!("--etcd-servers={}", url(etcd_port)),
        file_flag(layout, "etcd-cafile", "etcd-ca.crt"),
        file_flag(layout, "etcd-certfile", "etcd-client.crt"),
        file_flag(layout, "etcd-keyfile", "etcd-client.key"),
        // Endpoints of the `kubernetes` service may not be on loopback, and no pod needs them.
        "--advertise-address=127.0.0.1".to_owned(),
        "--endpoint-reconciler-type=none".to_owned(),
        "--service-cluster-ip-range=10.96.0.0/16".to_owned(),
        "--authorization-mode=Node,RBAC".to_owned(),
        "--service-account-issuer=https://kubernetes.default.svc.cluster.local".to_owned(),
        file_flag(layout, "service-account-key-file", "service-account.pub"),
        file_flag(
            layout,
            "service-account-signing-key-file",
            "service-account.key",
        ),
        "--allow-privileged=true".to_owned(),
        // kwok simulates the kubelets, and the node names do not resolve.
        "--kubelet-preferred-address-types=InternalIP".to_owned(),
    ]);
    flags
}

/// The flags that the controller manager and the scheduler share.
fn controller(layout: &Layout, component: Component) -> Vec<String> {
    let mut flags = secure_serving(layout, component);
    flags.extend([
        format!("--kubeconfig={}", layout.kubeconfig(component).display()),
        // The only instance would exit whenever an overloaded API server fails to renew its lease.
        "--leader-elect=false".to_owned(),
    ]);
    flags
}

fn controller_manager(layout: &Layout) -> Vec<String> {
    let mut flags = controller(layout, Component::ControllerManager);
    flags.extend([
        file_flag(
            layout,
            "service-account-private-key-file",
            "service-account.key",
        ),
        file_flag(layout, "root-ca-file", "ca.crt"),
        // The controller manager creates this directory, by default under /usr.
        file_flag(layout, "flex-volume-plugin-dir", "flex-volumes"),
        // As with kubeadm: each controller has its own role and its own flow in API Priority and Fairness.
        "--use-service-account-credentials=true".to_owned(),
    ]);
    flags
}

/// kwok's port is the kubelet port of every node, on which it serves pod logs.
fn kwok(layout: &Layout) -> Vec<String> {
    let port = layout.port(Component::Kwok);
    vec![
        format!(
            "--kubeconfig={}",
            layout.kubeconfig(Component::Kwok).display()
        ),
        file_flag(layout, "config", "kwok.yaml"),
        // There are no real nodes, and kwok must also manage the nodes that a run creates.
        "--manage-all-nodes=true".to_owned(),
        "--node-ip=127.0.0.1".to_owned(),
        format!("--node-port={port}"),
        format!("--server-address=127.0.0.1:{port}"),
        file_flag(layout, "tls-cert-file", "server.crt"),
        file_flag(layout, "tls-private-key-file", "server.key"),
        "--cidr=10.244.0.1/16".to_owned(),
        "--node-lease-duration-seconds=40".to_owned(),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Programs;

    #[test]
    fn flags_that_differ_between_control_planes_are_reserved() {
        let config = Config::new(Programs::default());
        let layouts = [(); 2].map(|()| Layout::create(&config).unwrap());
        for component in Component::ALL {
            let [first, second] = layouts.each_ref().map(|layout| {
                let mut flags = arguments(component, layout, &config);
                flags.retain(|flag| !is_reserved_flag(flag));
                flags
            });
            assert_eq!(first, second);
            assert!(first.iter().all(|flag| !flag.contains("127.0.0.1")));
        }
    }

    #[test]
    fn flag_replaces_default_with_same_name() {
        let defaults = ["--unsafe-no-fsync=true", "--a-b=1", "--c=1"].map(str::to_owned);
        let overrides = ["--unsafe-no-fsync=false", "--a_b=2"].map(str::to_owned);
        let flags = with_overrides(defaults.to_vec(), &overrides);
        assert_eq!(flags, ["--c=1", "--unsafe-no-fsync=false", "--a_b=2"]);
        assert!(uses_fsync(&flags) && !uses_fsync(&defaults));
    }
}
