//! The identifiers of a comparison's rows, and their titles.
//!
//! The labels `number` and `measure` identify a row. Their values appear in JUnit case names, so they must not change.
//! `number` is a scope, such as a load or a component, and may have a subject: `SCOPE: SUBJECT`. A comparison builds its
//! subjects from the constants here, and outputs look up their titles.

const SEPARATOR: &str = ": ";
const SERVER: &str = "server";
const APF_QUEUE_PREFIX: &str = "queue of ";

/// A subject with a title of its own.
#[derive(Clone, Copy, Debug)]
pub struct RowKind {
    subject: &'static str,
    measure: &'static str,
    title: &'static str,
}

impl RowKind {
    pub const EXPECTED_REJECTIONS: Self =
        Self::new("expected 4xx/5xx", "failed", "expected 4xx/5xx ratio");
    pub const ITERATION_RATE: Self = Self::new("iterations", "rate", "iteration rate");
    pub const SERVER_CPU: Self = Self::new("a request", "cpu", "CPU per request");
    pub const SERVER_MEMORY: Self = Self::new("all instances", "memory", "peak memory");
    pub const ETCD_CPU: Self = Self::new("per-request", "etcd-cpu", "etcd CPU per request");
    pub const CPU_PER_REQUEST: Self = Self::new("per-request", "cpu", "CPU per request");
    pub const CPU_PER_OBJECT: Self = Self::new("per-object", "cpu", "CPU per object");
    pub const MEMORY_PER_OBJECT: Self = Self::new("per-object memory", "size", "memory per object");
    pub const CONTROLLER_CPU: Self = Self::new("an object", "cpu", "CPU per object");
    pub const CONTROLLER_REQUESTS: Self = Self::new("an object", "requests", "requests per object");
    pub const CONTROLLER_MEMORY: Self = Self::new("process", "memory", "peak memory");
    pub const CONTROLLER_THROUGHPUT: Self = Self::new("all", "throughput", "throughput");
    pub const CONTROLLER_QUEUE_WAIT: Self = Self::new("queue wait", "mean", "mean queue wait");
    pub const RECONCILE_ERRORS: Self = Self::new("reconciles", "failed", "reconcile error ratio");
    pub const CAPACITY: Self = Self::new("capacity", "throughput", "capacity");

    const ALL: [Self; 16] = [
        Self::EXPECTED_REJECTIONS,
        Self::ITERATION_RATE,
        Self::SERVER_CPU,
        Self::SERVER_MEMORY,
        Self::ETCD_CPU,
        Self::CPU_PER_REQUEST,
        Self::CPU_PER_OBJECT,
        Self::MEMORY_PER_OBJECT,
        Self::CONTROLLER_CPU,
        Self::CONTROLLER_REQUESTS,
        Self::CONTROLLER_MEMORY,
        Self::CONTROLLER_THROUGHPUT,
        Self::CONTROLLER_QUEUE_WAIT,
        Self::RECONCILE_ERRORS,
        Self::CAPACITY,
        Self::new(Self::CAPACITY.subject, "rate", Self::CAPACITY.title),
    ];

    const fn new(subject: &'static str, measure: &'static str, title: &'static str) -> Self {
        Self {
            subject,
            measure,
            title,
        }
    }

    pub fn subject(self) -> &'static str {
        self.subject
    }

    /// Returns the label `number` of this row for a load, a server or a component.
    pub fn in_scope(self, scope: &str) -> String {
        [scope, SEPARATOR, self.subject].concat()
    }
}

/// Returns the label `number` of the wait in an APF queue. `labels` has the values of the server's labels
/// `priority_level` and `execute`, separated by a space.
pub fn apf_queue_row(labels: &str) -> String {
    [SERVER, SEPARATOR, APF_QUEUE_PREFIX, labels].concat()
}

/// Returns true for a row that describes a part of a load, a server or a component.
pub(super) fn has_subject(number: &str) -> bool {
    number.contains(SEPARATOR)
}

/// Returns the display name of a row, from its labels `number` and `measure`.
pub fn row_title(number: &str, measure: &str) -> String {
    if let Some((scope, subject)) = number.rsplit_once(SEPARATOR)
        && let Some(title) = subject_title(scope, subject, measure)
    {
        return [scope, SEPARATOR, &title].concat();
    }
    let quantity = match measure {
        "together" => return "overall latency".to_owned(),
        "value" | "cost" | "score" => return number.to_owned(),
        "failed" => "error ratio",
        "rate" => "throughput",
        "mean" => "mean latency",
        "cores" => "CPU",
        other => other,
    };
    format!("{number} {quantity}")
}

fn subject_title(scope: &str, subject: &str, measure: &str) -> Option<String> {
    if let (SERVER, Some(labels), "mean") = (scope, subject.strip_prefix(APF_QUEUE_PREFIX), measure)
    {
        return Some(match labels.rsplit_once(' ') {
            Some((level, "true")) => format!("mean APF wait ({level})"),
            Some((level, "false")) => format!("mean APF wait ({level}, rejected)"),
            _ => format!("mean APF wait ({labels})"),
        });
    }
    let mut kinds = RowKind::ALL.iter();
    let kind = kinds.find(|kind| kind.subject == subject && kind.measure == measure)?;
    Some(kind.title.to_owned())
}
