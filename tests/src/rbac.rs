//! The roles that `docs/reference/rbac.md` documents. Tests run commands with exactly these rules.
//!
//! A row of the page's first table is identified by its first role. The other roles of a row belong to other rows.

mod audit_log;

use std::{collections::BTreeSet, fs, path::Path};

use serde_json::Value;

use self::audit_log::{Request, UserRequests};
use crate::repo_root;

/// The row of `net launch`.
pub const NET_LAUNCH: &str = "kperf-net-launch";
/// The row of `observe` with `pods`.
pub const OBSERVE_PODS: &str = "kperf-observe-pods";
/// The row of `observe` with an endpoint in the cluster.
pub const OBSERVE_ENDPOINTS: &str = "kperf-observe-endpoints";
/// The row of loads.
pub const REQUESTS: &str = "kperf-requests";
/// The row of `bench` and `warmup`.
pub const SCENARIOS: &str = "kperf-scenarios";
/// The row of the `rg` commands.
pub const RUNNER_GROUPS: &str = "kperf-runner-groups";
/// The role whose requests may be denied in every row.
pub const OPTIONAL: &str = "kperf-optional";

/// A rule whose comment starts with one of these may be absent from the audit log.
const EXEMPTIONS: [&str; 2] = ["# only ", "# granted "];

/// A row of the table of commands.
#[derive(Debug)]
pub struct Row {
    /// Command lines without the program, such as `rg run --local`.
    pub commands: Vec<String>,
    pub roles: Vec<String>,
}

#[derive(Clone, Debug)]
pub struct Role {
    pub name: String,
    /// The ClusterRole or Role, as users apply it.
    pub manifest: Value,
    rules: Vec<Rule>,
}

#[derive(Clone, Debug)]
struct Rule {
    policy: Value,
    may_be_unused: bool,
}

fn page() -> String {
    fs::read_to_string(repo_root().join("docs/reference/rbac.md")).unwrap()
}

/// Returns the rows of the table of commands.
#[must_use]
pub fn rows() -> Vec<Row> {
    let page = page();
    let table = page.lines().skip_while(|line| !line.starts_with("| ---"));
    let lines = table.skip(1).take_while(|line| line.starts_with('|'));
    let enclosed = |cell: &str, delimiters: &[char]| {
        let parts = cell.split(delimiters).skip(1).step_by(2);
        parts.map(str::to_owned).collect()
    };
    lines
        .map(|line| {
            let cells: Vec<&str> = line.split('|').collect();
            Row {
                commands: enclosed(cells[1], &['`']),
                roles: enclosed(cells[3], &['[', ']']),
            }
        })
        .collect()
}

/// Returns all roles of the page.
#[must_use]
pub fn roles() -> Vec<Role> {
    page()
        .split("```yaml\n")
        .skip(1)
        .flat_map(|block| block.split_once("```").unwrap().0.split("---\n"))
        .map(Role::parse)
        .collect()
}

impl Role {
    fn parse(text: &str) -> Self {
        let manifest: Value = yaml::from_str(text).unwrap();
        let name = manifest["metadata"]["name"].as_str().unwrap().to_owned();
        let policies = manifest["rules"].as_array().unwrap();
        let lines: Vec<&str> = text
            .lines()
            .filter(|line| line.starts_with("  - "))
            .collect();
        assert_eq!(lines.len(), policies.len(), "{name}: one rule per line");
        let rules = policies.iter().zip(lines).map(|(policy, line)| Rule {
            policy: policy.clone(),
            may_be_unused: EXEMPTIONS.iter().any(|prefix| line.contains(prefix)),
        });
        Self {
            name,
            rules: rules.collect(),
            manifest,
        }
    }

    #[track_caller]
    fn named(name: &str) -> Self {
        let role = roles().into_iter().find(|role| role.name == name);
        role.unwrap_or_else(|| panic!("rbac.md has no role {name}"))
    }

    /// Whether this is a Role rather than a ClusterRole.
    #[must_use]
    pub fn is_namespaced(&self) -> bool {
        self.manifest["kind"] == "Role"
    }

    /// Returns each permission of the role as a request, except for the rules that may be unused.
    fn expected_requests(&self) -> impl Iterator<Item = Request> {
        let rules = self.rules.iter().filter(|rule| !rule.may_be_unused);
        rules.flat_map(|rule| Request::from_rule(&rule.policy))
    }
}

/// The roles of one row.
#[derive(Debug)]
pub struct Roles(pub Vec<Role>);

impl Roles {
    /// Returns the roles of the row whose first role is `first_role`.
    #[must_use]
    #[track_caller]
    pub fn for_command(first_role: &str) -> Self {
        let is_wanted = |row: &Row| row.roles.first().is_some_and(|name| name == first_role);
        let row = rows().into_iter().find(is_wanted);
        let row = row.unwrap_or_else(|| panic!("no row of rbac.md starts with {first_role}"));
        Self(row.roles.iter().map(|name| Role::named(name)).collect())
    }

    /// Drops the row's further roles, whose rules could hide a rule that the first role lacks.
    #[must_use]
    pub fn only_first(mut self) -> Self {
        self.0.truncate(1);
        self
    }

    /// Adds the role of another row, such as [`RUNNER_GROUPS`] for `--runner-image`.
    #[must_use]
    #[track_caller]
    pub fn with_role(mut self, name: &str) -> Self {
        self.0.push(Role::named(name));
        self
    }

    /// The rules of the ClusterRoles.
    #[must_use]
    pub fn cluster_rules(&self) -> Vec<Value> {
        self.rules(false)
    }

    /// The rules of the Roles.
    #[must_use]
    pub fn namespaced_rules(&self) -> Vec<Value> {
        self.rules(true)
    }

    fn rules(&self, is_namespaced: bool) -> Vec<Value> {
        self.0
            .iter()
            .filter(|role| role.is_namespaced() == is_namespaced)
            .flat_map(|role| &role.rules)
            .map(|rule| rule.policy.clone())
            .collect()
    }

    /// Describes the denied requests that are not optional.
    fn unexpected_denials(&self, requests: &UserRequests) -> Vec<String> {
        let optional = Self(vec![Role::named(OPTIONAL)]).cluster_rules();
        let optional: Vec<Request> = optional.iter().flat_map(Request::from_rule).collect();
        let first_role = &self.0[0];
        let mut denied: BTreeSet<&Request> = requests.denied.iter().collect();
        // In an existing namespace, the cleanup searches every kind.
        if !first_role.is_namespaced() {
            denied.extend(&requests.denied_label_searches);
        }
        denied
            .into_iter()
            .filter(|request| !optional.iter().any(|rule| rule.covers(request)))
            .map(|request| format!("{}: denied: {request}", first_role.name))
            .collect()
    }

    /// Asserts that `user` sent requests, and that only optional requests were denied. Permissions may be unused.
    #[track_caller]
    pub fn assert_no_unexpected_denials(&self, log: &Path, user: &str) {
        let requests = audit_log::requests_of(log, user);
        assert!(
            !requests.allowed.is_empty(),
            "the audit log has no allowed request of {user}"
        );
        let denials = self.unexpected_denials(&requests);
        assert!(
            denials.is_empty(),
            "rbac.md lacks permissions of {user}:\n{}",
            denials.join("\n")
        );
    }

    /// Describes the requests of `user` that were denied and are not optional, and the permissions of the first role
    /// that `user` did not use.
    #[must_use]
    pub fn differences_from_audit_log(&self, log: &Path, user: &str) -> Vec<String> {
        let requests = audit_log::requests_of(log, user);
        let first_role = &self.0[0];
        let unused = first_role
            .expected_requests()
            .filter(|rule| !requests.allowed.iter().any(|request| rule.covers(request)))
            .map(|rule| format!("{}: unused: {rule}", first_role.name));
        let denials = self.unexpected_denials(&requests);
        denials.into_iter().chain(unused).collect()
    }

    /// Asserts that there are no [differences](Self::differences_from_audit_log).
    #[track_caller]
    pub fn assert_matches_audit_log(&self, log: &Path, user: &str) {
        let differences = self.differences_from_audit_log(log, user);
        assert!(
            differences.is_empty(),
            "rbac.md differs from the audit log:\n{}",
            differences.join("\n")
        );
    }
}
