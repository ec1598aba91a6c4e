//! Reads a log once, and sums the cost of its requests by user, user agent and request type. All requests count,
//! including those that a replay skips.
//!
//! A request that has only the stage `RequestReceived` does not count.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash as _, Hasher as _},
    mem,
};

use kperf_sdk::Failure;
use serde_json::{Value, json};

use crate::{
    cost_table::{Cost, CostTable},
    duplicate_events::DuplicateDetector,
    line_parser::Record,
    line_reader::LineReader,
    replay_rules::ReplayRules,
    request_rewrite::{PathInfo, Request, SkipReason},
    user_selection::UnmatchedPatterns,
};

/// The name for requests without a recorded user or user agent.
const UNKNOWN: &str = "(unknown)";
/// Number of users that an error message lists.
const LISTED_USERS: usize = 5;
/// The other event of a long-running request is recognised until at least this many further requests are unpaired.
const MAX_UNPAIRED_EVENTS: usize = 500_000;

/// Fails if a pattern that selects or scales users matches no replayable request, and returns a warning for each exclusion
/// that matches no user. Stops reading as soon as all patterns have matched.
pub(crate) fn check_selection(rules: &ReplayRules) -> Result<Vec<String>, Failure> {
    Ok(Analysis::read(rules, Purpose::ReplayCheck)?.warnings)
}

/// Returns the totals of the selected users, and the first `limit` rows of each ranking.
pub(crate) fn summarise(rules: &ReplayRules, limit: usize) -> Result<Value, Failure> {
    let (log, selection) = (&rules.log, &rules.users);
    let analysis = Analysis::read(rules, Purpose::Summary)?;
    for warning in &analysis.warnings {
        kperf_sdk::warn!("{warning}");
    }
    if analysis.total.requests == 0 {
        let message = if selection.is_filtering() {
            format!("all users of {log} are excluded")
        } else {
            let skipped = analysis.skipped.iter();
            let skipped: String = skipped
                .map(|(reason, count)| format!("; skipped {count} x {reason}"))
                .collect();
            format!(
                "{log} has no completed requests{skipped}; expected one `audit.k8s.io/v1` event per line in UTF-8 (`jq -c` converts indented JSON)"
            )
        };
        return Err(Failure::invalid_config("log", message));
    }
    let tables = [
        &analysis.users,
        &analysis.user_agents,
        &analysis.request_types,
        &analysis.impersonators,
    ];
    let [users, user_agents, request_types, impersonators] = tables.map(|table| table.top(limit));
    let (first_ns, last_ns) = analysis.period_ns.unwrap_or_default();
    Ok(json!({
        "length_ns": last_ns - first_ns,
        "total": analysis.total,
        "skipped": analysis.skipped,
        "approximate": tables.iter().any(|table| table.is_approximate),
        "users": users,
        "user_agents": user_agents,
        "request_types": request_types,
        "impersonators": impersonators,
    }))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    /// Reads the whole log. Every request can match a pattern.
    Summary,
    /// Reads until all patterns have matched, and takes into account which requests a replay skips.
    ReplayCheck,
}

#[derive(Default)]
struct Analysis {
    total: Cost,
    users: CostTable,
    user_agents: CostTable,
    request_types: CostTable,
    /// The authenticated users of impersonated requests.
    impersonators: CostTable,
    /// When the first and the last event of any user were written.
    period_ns: Option<(u64, u64)>,
    skipped: BTreeMap<SkipReason, u64>,
    warnings: Vec<String>,
}

impl Analysis {
    fn read(rules: &ReplayRules, purpose: Purpose) -> Result<Self, Failure> {
        let (log, selection) = (rules.log.as_str(), &rules.users);
        let mut analysis = Self::default();
        let mut all_users = CostTable::default();
        let mut unmatched = UnmatchedPatterns::new(selection);
        let mut stages = StagePairs::default();
        let mut duplicates = DuplicateDetector::default();
        let mut lines = LineReader::open(log)?;
        while (purpose == Purpose::Summary || !unmatched.is_empty())
            && let Some(line) = lines.next()?
        {
            let record = match line.into_record() {
                Ok(Some(record)) => record,
                Ok(None) => continue,
                Err(reason) => {
                    *analysis.skipped.entry(reason).or_default() += 1;
                    continue;
                }
            };
            duplicates.observe(&record);
            let (first_ns, last_ns) = analysis.period_ns.unwrap_or((u64::MAX, 0));
            analysis.period_ns = Some((first_ns.min(record.end_ns), last_ns.max(record.end_ns)));
            let path = record.uri.split('?').next().unwrap_or_default();
            let info = PathInfo::parse(path);
            let is_long_running = is_long_running(&record.verb, path, &info);
            // A request that fails authentication has only the stage `ResponseStarted`.
            let is_counted = if is_long_running || record.status == 401 {
                stages.is_first_event(&record)
            } else {
                !record.is_open
            };
            if !is_counted {
                continue;
            }
            let (user, cost) = (&*record.user_name, cost(&record, is_long_running));
            if !unmatched.is_empty() {
                let skip_reason = match purpose {
                    Purpose::Summary => None,
                    Purpose::ReplayCheck => {
                        Request::from_record(&record, &rules.rename, rules.writes).err()
                    }
                };
                unmatched.observe(user, skip_reason);
                all_users.add(or_unknown(user), &cost);
            }
            if selection.contains(user) {
                analysis.add(&record, user, &info, &cost);
            }
        }
        analysis.skipped.extend(lines.skipped());
        if let Some((key, problem)) = unmatched.first_error(log) {
            let message = format!("{problem}; {}", describe_users(&all_users));
            return Err(Failure::invalid_config(key, message));
        }
        analysis.warnings = unmatched
            .exclusions()
            .map(|pattern| format!("the exclusion `{pattern}` matches no user in {log}"))
            .collect();
        if let Some(warning) = duplicates.warning() {
            kperf_sdk::warn!("{warning}");
        }
        Ok(analysis)
    }

    fn add(&mut self, record: &Record<'_>, user: &str, info: &PathInfo<'_>, cost: &Cost) {
        self.total.add(cost);
        self.users.add(or_unknown(user), cost);
        self.user_agents.add(or_unknown(&record.user_agent), cost);
        self.request_types
            .add(&request_type(&record.verb, info), cost);
        if let Some(impersonator) = &record.impersonator {
            self.impersonators.add(or_unknown(impersonator), cost);
        }
    }
}

/// Pairs the two events of a long-running request. A log may have either event or both, in either order.
#[derive(Default)]
struct StagePairs {
    /// Hashes of the unpaired events. When `recent` is full, it replaces `older`.
    recent: BTreeSet<u64>,
    older: BTreeSet<u64>,
}

impl StagePairs {
    fn is_first_event(&mut self, record: &Record<'_>) -> bool {
        if record.id.is_empty() {
            return !record.is_open;
        }
        let hash = |is_open: bool| {
            let mut hasher = DefaultHasher::new();
            (&record.id, &record.uri, is_open).hash(&mut hasher);
            hasher.finish()
        };
        let other_event = hash(!record.is_open);
        if self.recent.remove(&other_event) || self.older.remove(&other_event) {
            return false;
        }
        if self.recent.len() >= MAX_UNPAIRED_EVENTS {
            self.older = mem::take(&mut self.recent);
        }
        self.recent.insert(hash(record.is_open));
        true
    }
}

/// The same definition as kube-apiserver's `BasicLongRunningRequestCheck`.
fn is_long_running(verb: &str, path: &str, info: &PathInfo<'_>) -> bool {
    matches!(verb, "watch" | "proxy")
        || matches!(
            info.subresource,
            "attach" | "exec" | "proxy" | "log" | "portforward"
        )
        || path.starts_with("/debug/pprof/")
}

fn cost(record: &Record<'_>, is_long_running: bool) -> Cost {
    let time_ns = if is_long_running || record.is_gke {
        0
    } else {
        record.end_ns.saturating_sub(record.start_ns)
    };
    Cost {
        requests: 1,
        long_running: is_long_running.into(),
        timed: (time_ns > 0).into(),
        time_ns,
        max_ns: time_ns,
        errors: (record.status >= 400).into(),
        rejected: (record.status == 429).into(),
    }
}

/// Names a request type in the terms of RBAC, such as `patch deployments.apps/status`.
fn request_type(verb: &str, info: &PathInfo<'_>) -> String {
    if info.resource.is_empty() {
        return format!("{verb} {}", info.masked());
    }
    let verb = match verb {
        "get" if info.is_collection => "list",
        verb => verb,
    };
    let mut name = String::with_capacity(128);
    name.extend([verb, " ", info.resource]);
    for (separator, part) in [('.', info.group), ('/', info.subresource)] {
        if !part.is_empty() {
            name.push(separator);
            name.push_str(part);
        }
    }
    if matches!(verb, "list" | "watch") && !info.is_namespaced {
        name.push_str(" (cluster-wide)");
    }
    name
}

fn or_unknown(name: &str) -> &str {
    if name.is_empty() { UNKNOWN } else { name }
}

fn describe_users(users: &CostTable) -> String {
    let rows = users.top(LISTED_USERS);
    if rows.iter().all(|row| row.name == UNKNOWN) {
        return "the log records no users".to_owned();
    }
    let rows = rows.iter().take(LISTED_USERS);
    let names: Vec<String> = rows
        .map(|row| format!("{} ({})", row.name, row.cost.requests))
        .collect();
    format!("the users with the most requests are {}", names.join(", "))
}
