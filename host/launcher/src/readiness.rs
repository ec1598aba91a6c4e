//! The conditions under which a component is ready.

use std::net::{Ipv4Addr, TcpStream};

use anyhow::ensure;

use crate::{Component, Connection, layout::Layout};

/// Fails with the reason while the component is not ready.
pub(crate) fn probe(component: Component, layout: &Layout) -> anyhow::Result<()> {
    let admin = &layout.admin;
    match component {
        // etcd listens long before it has elected itself, and the API server can start in the meantime.
        Component::Etcd => {
            TcpStream::connect((Ipv4Addr::LOCALHOST, layout.port(component)))?;
            Ok(())
        }
        Component::ApiServer => {
            expect_ok(admin, "/readyz")?;
            // A ready API server may not have created its namespaces yet.
            ["default", "kube-node-lease", "kube-public", "kube-system"]
                .iter()
                .try_for_each(|name| expect_ok(admin, &format!("/api/v1/namespaces/{name}")))
        }
        // The controllers start together, after their informers. No pod is admitted without this service account.
        Component::ControllerManager => {
            expect_ok(admin, "/api/v1/namespaces/default/serviceaccounts/default")
        }
        Component::Scheduler => {
            // Before Kubernetes 1.31, the scheduler has no `/readyz`.
            let response = layout.endpoint(component).get("/readyz")?;
            ensure!(matches!(response.status, 200 | 404), "{}", response.body);
            Ok(())
        }
        Component::Kwok => expect_ok(&layout.endpoint(component), "/healthz"),
    }
}

pub(crate) fn expect_ok(connection: &Connection, path: &str) -> anyhow::Result<()> {
    let response = connection.get(path)?;
    // A health endpoint has a line for each check, which starts with `[+]` if the check passed.
    let reasons: Vec<&str> = response
        .body
        .lines()
        .filter(|line| !line.starts_with("[+]"))
        .collect();
    ensure!(
        response.status == 200,
        "GET {path}: HTTP {}: {}",
        response.status,
        reasons.join("; ")
    );
    Ok(())
}
