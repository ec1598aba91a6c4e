//! Declares requests, for the host's preview of the affected objects and the required permissions.

use kperf_sdk::benchmark::prelude::*;

use crate::{manifest, names::code};

/// Number of operations passed to the host in one call.
const BATCH_SIZE: usize = 100;

/// Whether a run needs a permission.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    Required,
    /// The run continues if its requests are denied.
    Optional,
}

impl Need {
    /// Declares requests that change no existing object. An empty namespace stands for the whole cluster.
    pub fn declare(self, verbs: &[&str], kind: &Kind, namespace: &str) {
        self.declare_subresource(verbs, kind, "", namespace);
    }

    /// Like [`Self::declare`], for a subresource such as `proxy`.
    pub fn declare_subresource(
        self,
        verbs: &[&str],
        kind: &Kind,
        subresource: &str,
        namespace: &str,
    ) {
        self.push(verbs.iter().map(|&verb| Operation {
            verb: verb.to_owned(),
            subresource: subresource.to_owned(),
            ..Operation::get(kind.clone(), namespace, "")
        }));
    }

    /// Declares the list and the watch of a wait or a measurement.
    pub fn declare_watch(self, kind: &Kind, namespace: &str) {
        self.declare(&["list", "watch"], kind, namespace);
    }

    /// Declares the objects of a measurement's helper, and their namespace. `verb` is `create` or `apply`.
    pub fn declare_helper(self, verb: &str, manifests: impl IntoIterator<Item = Value>) {
        self.push([namespace_creation()]);
        for object in manifests {
            let kind = Kind::from(&manifest::Kind::from_manifest(&object));
            let namespace = object["metadata"]["namespace"].as_str();
            self.declare(&[verb], &kind, namespace.unwrap_or_default());
        }
    }

    /// Declares the search for pods, and commands in them.
    pub fn declare_exec(self, namespace: &str) {
        let pods = Kind::new("v1", "Pod");
        self.declare(&["list"], &pods, namespace);
        self.declare_subresource(&["get", "create"], &pods, "exec", namespace);
    }

    fn push(self, operations: impl IntoIterator<Item = Operation>) {
        let need = match self {
            Self::Required => cluster::Need::Required,
            Self::Optional => cluster::Need::Optional,
        };
        let mut operations = operations.into_iter().peekable();
        while operations.peek().is_some() {
            cluster::declare(&Vec::from_iter(operations.by_ref().take(BATCH_SIZE)), need);
        }
    }
}

/// In a real run, `run::apply_setup` rejects the run if these operations lack grants.
pub fn declare(operations: impl IntoIterator<Item = Operation>) {
    Need::Required.push(operations);
}

/// Returns a create operation for [`declare`], which does not need a complete manifest.
pub fn creation(kind: &Kind, namespace: &str) -> Operation {
    Operation::create(&json!({
        "apiVersion": kind.api_version,
        "kind": kind.kind,
        "metadata": {"generateName": "dry-run-", "namespace": namespace},
    }))
}

/// Declares `count` new objects with the kind and the `spec` of a manifest. The host compares them with the quotas of the
/// namespace.
pub fn declare_creations(manifest: &Value, namespace: &str, count: u64) {
    let object = json!({
        "apiVersion": manifest["apiVersion"],
        "kind": manifest["kind"],
        "metadata": {"namespace": namespace},
        "spec": manifest["spec"],
    });
    cluster::declare_creations(&object.to_string(), count);
}

pub fn namespace_creation() -> Operation {
    creation(&Kind::new("v1", "Namespace"), "")
}

/// Warns that the preview is missing objects. The dry run continues, because a missing permission must not fail it.
pub fn warn_incomplete(location: &str, failure: &Failure) {
    // A kind that the run has yet to define has no objects.
    if failure.code == "no-such-kind" {
        return;
    }
    let reason = &failure.message;
    let message =
        format!("{location}: cannot list the objects that the run would change: {reason}");
    findings::warning(code::PREVIEW_INCOMPLETE, &message);
}
