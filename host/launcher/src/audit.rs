//! The API server's audit log of one client. It has only the metadata of each request, and ends with the control plane.

use serde_json::{Value, json};

use crate::{Component, Config, component_flags, layout::Layout};

pub(crate) const POLICY_FILE: &str = "audit-policy.yaml";
pub(crate) const LOG_FILE: &str = "audit.log";

/// The log is rotated at this size, and one earlier file is kept. A file holds about 70,000 requests.
const MAX_LOG_MEGABYTES: u32 = 64;

const SERVICE_ACCOUNT_PREFIX: &str = "system:serviceaccount:";
/// Each controller of kube-controller-manager has a service account in this namespace.
const SYSTEM_NAMESPACE: &str = "kube-system";

/// The users of one client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AuditedUsers {
    User(String),
    /// The service accounts outside `kube-system`, for a client whose account has no name yet.
    ServiceAccounts,
    ControllerManager,
}

impl AuditedUsers {
    /// Returns `None` for the servers.
    pub fn of_component(component: Component) -> Option<Self> {
        match component {
            Component::ControllerManager => Some(Self::ControllerManager),
            _ => Some(Self::User(component.user()?.to_owned())),
        }
    }

    pub fn service_account(namespace: &str, name: &str) -> Self {
        Self::User(format!("{SERVICE_ACCOUNT_PREFIX}{namespace}:{name}"))
    }

    /// Whether the log of one client could have requests of the other.
    pub fn overlaps(&self, other: &Self) -> bool {
        self == other || self.includes(other) || other.includes(self)
    }

    fn includes(&self, other: &Self) -> bool {
        let Self::User(name) = other else {
            return false;
        };
        let account = name.strip_prefix(SERVICE_ACCOUNT_PREFIX);
        let namespace = account.and_then(|account| account.split(':').next());
        match self {
            Self::User(own) => own == name,
            Self::ServiceAccounts => namespace.is_some_and(|name| name != SYSTEM_NAMESPACE),
            Self::ControllerManager => namespace == Some(SYSTEM_NAMESPACE),
        }
    }

    /// A request that matches no rule is not logged. The format is JSON, which is valid YAML.
    pub(crate) fn policy(&self) -> Value {
        let system_accounts = format!("system:serviceaccounts:{SYSTEM_NAMESPACE}");
        let rules = match self {
            Self::User(name) => json!([{"level": "Metadata", "users": [name]}]),
            Self::ServiceAccounts => json!([
                {"level": "None", "userGroups": [system_accounts]},
                {"level": "Metadata", "userGroups": ["system:serviceaccounts"]},
            ]),
            Self::ControllerManager => json!([
                {"level": "Metadata", "users": [Component::ControllerManager.user()]},
                {"level": "Metadata", "userGroups": [system_accounts]},
            ]),
        };
        json!({
            "apiVersion": "audit.k8s.io/v1",
            "kind": "Policy",
            "omitStages": ["RequestReceived"],
            "rules": rules,
        })
    }
}

impl Config {
    /// The API server has only one audit policy, so the caller's own audit flags take precedence.
    pub(crate) fn effective_audit(&self) -> Option<&AuditedUsers> {
        let mut flags = self.flags.get(&Component::ApiServer).into_iter().flatten();
        let has_own_audit = flags.any(|flag| component_flags::name(flag).starts_with("audit-"));
        self.audited.as_ref().filter(|_| !has_own_audit)
    }
}

/// The default mode writes each event before the request ends, so the log is never behind the client.
pub(crate) fn flags(layout: &Layout) -> [String; 4] {
    [
        component_flags::file_flag(layout, "audit-policy-file", POLICY_FILE),
        component_flags::file_flag(layout, "audit-log-path", LOG_FILE),
        format!("--audit-log-maxsize={MAX_LOG_MEGABYTES}"),
        "--audit-log-maxbackup=1".to_owned(),
    ]
}

#[cfg(test)]
mod tests {
    use super::{
        AuditedUsers::{self, ControllerManager, ServiceAccounts},
        *,
    };
    use crate::Programs;

    #[test]
    fn detects_clients_that_share_a_user() {
        let account = AuditedUsers::service_account;
        for (first, second, overlaps) in [
            (account("a", "x"), account("a", "x"), true),
            (account("a", "x"), account("a", "y"), false),
            (account("a", "x"), ServiceAccounts, true),
            (account("a", "x"), ControllerManager, false),
            (account("kube-system", "x"), ControllerManager, true),
            (ServiceAccounts, ControllerManager, false),
            (ServiceAccounts, AuditedUsers::User("x".to_owned()), false),
        ] {
            assert_eq!(first.overlaps(&second), overlaps, "{first:?} {second:?}");
        }
    }

    #[test]
    fn own_audit_flags_take_precedence() {
        for (flag, is_audited) in [("--watch-cache=false", true), ("--audit_log_path=a", false)] {
            let config = Config {
                audited: Some(ControllerManager),
                flags: [(Component::ApiServer, vec![flag.to_owned()])].into(),
                ..Config::new(Programs::default())
            };
            assert_eq!(config.effective_audit().is_some(), is_audited, "{flag}");
        }
    }
}
