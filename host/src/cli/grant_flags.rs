//! The flags that define what plugins may do, shared by all commands that run plugins.

use clap::Args;
use kperf_cluster::access::grant::Grant;

#[derive(Clone, Debug, Default, Args)]
pub struct GrantArgs {
    /// Allow third-party plugins to make these API requests.
    ///
    /// The syntax is VERBS:RESOURCE[.GROUP][@NAMESPACE], for example `list,watch:nodes`. The namespace `_run` stands
    /// for the namespaces that the run creates: `*:widgets.example.com@_run`. If a grant is missing, the error names
    /// the flags to add. With --sim, all requests are allowed. Repeatable.
    #[arg(
        long = "grant",
        value_name = "GRANT",
        help_heading = "Plugins",
        hide_short_help = true
    )]
    pub grants: Vec<Grant>,
    /// Reject privileged pods in the namespaces that the run creates.
    ///
    /// Enforces the Pod Security level `baseline` there, whatever the grants and the set-up allow. A run in which a
    /// third-party plugin may write has this level by default. Existing namespaces are not changed.
    #[arg(long, help_heading = "Plugins", hide_short_help = true)]
    pub pod_security_baseline: bool,
}
