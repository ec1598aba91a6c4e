//! The ports, keys and files of a control plane.

use std::path::{Path, PathBuf};

use crate::{
    CertificateAuthority, Component, Config, Connection, Credentials, Identity, Port,
    StateDirectory, audit, certificates::signing_key_pem, write_private,
};

/// The group that bypasses authorisation, and API Priority and Fairness.
const MASTERS: &str = "system:masters";

pub(crate) struct Layout {
    pub(crate) directory: StateDirectory,
    pub(crate) ca: CertificateAuthority,
    /// An administrator of the API server. The other Kubernetes components accept the same certificate.
    pub(crate) admin: Connection,
    etcd_client: Connection,
    /// By component.
    ports: [u16; Component::ALL.len()],
    pub(crate) etcd_peer_port: Port,
    _reservations: Vec<Port>,
}

impl Layout {
    pub(crate) fn create(config: &Config) -> anyhow::Result<Self> {
        let mut ports = [0; Component::ALL.len()];
        let mut reservations = Vec::new();
        for port in &mut ports {
            let reservation = Port::reserve()?;
            *port = reservation.number();
            reservations.push(reservation);
        }
        if let Some(proxy) = config.etcd_proxy {
            ports[Component::Etcd as usize] = proxy.etcd_port;
        }
        // etcd accepts every certificate of its CA, so no user of the API server may have one.
        let (ca, etcd_ca) = (CertificateAuthority::new()?, CertificateAuthority::new()?);
        let etcd_identity = etcd_ca.issue_client("kube-apiserver", &[])?;
        let admin_identity = ca.issue_client("kubernetes-admin", &[MASTERS])?;
        let layout = Self {
            directory: StateDirectory::create()?,
            admin: connection(ports[Component::ApiServer as usize], &ca, admin_identity),
            etcd_client: connection(
                ports[Component::Etcd as usize],
                &etcd_ca,
                etcd_identity.clone(),
            ),
            ca,
            ports,
            etcd_peer_port: Port::reserve()?,
            _reservations: reservations,
        };
        layout.write("etcd-ca.crt", etcd_ca.certificate_pem())?;
        layout.write_identity("etcd-server", &etcd_ca.issue_peer()?)?;
        layout.write_identity("etcd-client", &etcd_identity)?;
        layout.write_kubernetes_credentials()?;
        layout.write_kwok_config(config)?;
        if let Some(users) = config.effective_audit() {
            layout.write(audit::POLICY_FILE, &users.policy().to_string())?;
        }
        Ok(layout)
    }

    fn write_kubernetes_credentials(&self) -> anyhow::Result<()> {
        self.write("ca.crt", self.ca.certificate_pem())?;
        self.write_identity("server", &self.ca.issue_server()?)?;
        let (private_key, public_key) = signing_key_pem()?;
        self.write("service-account.key", &private_key)?;
        self.write("service-account.pub", &public_key)?;
        for component in Component::ALL {
            let Some(user) = component.user() else {
                continue;
            };
            let groups: &[&str] = match component {
                Component::Kwok => &[MASTERS],
                _ => &[],
            };
            self.user(user, groups)?
                .write_kubeconfig(&self.kubeconfig(component))?;
        }
        Ok(())
    }

    fn write_kwok_config(&self, config: &Config) -> anyhow::Result<()> {
        let pod_log: String = (0..200)
            .map(|line| {
                format!("2026-01-01T00:00:00.{line:09}Z stdout F line {line} of a virtual pod\n")
            })
            .collect();
        self.write("pod.log", &pod_log)?;
        let quoted_path = serde_json::to_string(&self.file("pod.log"))?;
        let delay = config.pod_start_delay.as_millis().to_string();
        let mut documents = vec![
            include_str!("stages.yaml")
                .replace("POD_START_MS", &delay)
                .replace("POD_LOG", &quoted_path),
        ];
        documents.extend_from_slice(&config.kwok_documents);
        self.write("kwok.yaml", &documents.join("\n---\n"))
    }

    fn write_identity(&self, name: &str, identity: &Identity) -> anyhow::Result<()> {
        self.write(&format!("{name}.crt"), &identity.certificate_pem)?;
        self.write(&format!("{name}.key"), &identity.key_pem)
    }

    fn write(&self, name: &str, text: &str) -> anyhow::Result<()> {
        write_private(&self.file(name), text)
    }

    pub(crate) fn directory(&self) -> &Path {
        self.directory.path()
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.directory().join(name)
    }

    pub(crate) fn kubeconfig(&self, component: Component) -> PathBuf {
        self.file(&format!("{component}.kubeconfig"))
    }

    pub(crate) fn port(&self, component: Component) -> u16 {
        self.ports[component as usize]
    }

    /// A connection to the API server with a new client certificate.
    pub(crate) fn user(&self, name: &str, groups: &[&str]) -> anyhow::Result<Connection> {
        let identity = self.ca.issue_client(name, groups)?;
        Ok(connection(
            self.port(Component::ApiServer),
            &self.ca,
            identity,
        ))
    }

    /// A connection to a component's own port, which may read its metrics and profiles.
    pub(crate) fn endpoint(&self, component: Component) -> Connection {
        match component {
            Component::Etcd => self.etcd_client.clone(),
            _ => Connection {
                url: url(self.port(component)),
                ..self.admin.clone()
            },
        }
    }
}

pub(crate) fn url(port: u16) -> String {
    format!("https://127.0.0.1:{port}")
}

fn connection(port: u16, ca: &CertificateAuthority, identity: Identity) -> Connection {
    Connection {
        url: url(port),
        ca_pem: ca.certificate_pem().to_owned(),
        credentials: Credentials::Certificate(identity),
    }
}
