//! Conversions between this crate's types and the gRPC protocol's types.

use crate::{
    benchmark_tool::{Command, ToolError},
    command_allow_list::is_host,
    proto,
    task_order::{Address, WorkerInfo},
    tool_process::{MAX_CLIENT_OUTPUT_BYTES, ProcessResult},
};

/// Maximum size of a gRPC message: both output streams of a client, plus metadata.
pub(crate) const MAX_MESSAGE_BYTES: usize = 2 * MAX_CLIENT_OUTPUT_BYTES + (1 << 20);

/// Maximum length of each string in a registration, in bytes.
const MAX_FIELD_BYTES: usize = 253;

impl From<Command> for proto::Command {
    fn from(command: Command) -> Self {
        Self {
            program: command.program,
            arguments: command.arguments,
            environment: command
                .environment
                .into_iter()
                .map(|(name, value)| proto::Variable { name, value })
                .collect(),
        }
    }
}

impl From<proto::Command> for Command {
    fn from(command: proto::Command) -> Self {
        Self {
            program: command.program,
            arguments: command.arguments,
            environment: command
                .environment
                .into_iter()
                .map(|variable| (variable.name, variable.value))
                .collect(),
        }
    }
}

impl From<WorkerInfo> for proto::Registration {
    fn from(info: WorkerInfo) -> Self {
        Self {
            name: info.name,
            addresses: info
                .addresses
                .into_iter()
                .map(|Address { path, host }| proto::Address { path, host })
                .collect(),
            hostname: info.hostname,
            zone: info.zone,
            network_namespace: info.network_namespace,
        }
    }
}

impl TryFrom<proto::Registration> for WorkerInfo {
    /// Why the registration was rejected.
    type Error = String;

    fn try_from(registration: proto::Registration) -> Result<Self, String> {
        let info = Self {
            name: registration.name,
            addresses: registration
                .addresses
                .into_iter()
                .map(|proto::Address { path, host }| Address { path, host })
                .collect(),
            hostname: registration.hostname,
            zone: registration.zone,
            network_namespace: registration.network_namespace,
        };
        let fields = [
            &info.name,
            &info.hostname,
            &info.zone,
            &info.network_namespace,
        ];
        let paths = info.addresses.iter().map(|address| &address.path);
        for field in fields.into_iter().chain(paths.clone()) {
            if field.len() > MAX_FIELD_BYTES {
                return Err(format!(
                    "a name in the worker's registration is too long: {} bytes exceeds the limit of {MAX_FIELD_BYTES}",
                    field.len()
                ));
            }
            if field.chars().any(char::is_control) {
                return Err(format!(
                    "the name {field:?} in the worker's registration contains control characters"
                ));
            }
        }
        if info.name.is_empty() {
            return Err("the worker has no name".to_owned());
        }
        if info.addresses.is_empty() {
            return Err("the worker has no address".to_owned());
        }
        if let Some(address) = info
            .addresses
            .iter()
            .find(|address| !is_host(&address.host))
        {
            return Err(format!(
                "`{}` is neither an IP address nor a DNS name",
                address.host
            ));
        }
        let mut paths: Vec<_> = paths.collect();
        paths.sort();
        if paths.windows(2).any(|pair| pair.first() == pair.last()) {
            return Err("the worker has two addresses for the same network path; pass one --address per path".to_owned());
        }
        Ok(info)
    }
}

/// Builds the report for a client that has ended.
pub(crate) fn client_ended(task: u64, result: ProcessResult) -> proto::ClientEnded {
    proto::ClientEnded {
        task,
        error_class: String::new(),
        error: String::new(),
        exit_code: result.exit_code,
        signal: result.signal,
        timed_out: result.timed_out,
        clipped: result.truncated,
        stdout: result.stdout,
        stderr: result.stderr,
        elapsed_ns: u64::try_from(result.elapsed.as_nanos()).unwrap_or(u64::MAX),
    }
}

/// Builds the report for a client that could not be started.
pub(crate) fn client_not_started(task: u64, error: ToolError) -> proto::ClientEnded {
    proto::ClientEnded {
        task,
        error_class: error.class,
        error: error.message,
        ..proto::ClientEnded::default()
    }
}

/// Returns the error in a report, or `None` if `class` is empty.
pub(crate) fn reported_error(class: &str, message: &str) -> Option<ToolError> {
    (!class.is_empty()).then(|| ToolError::new(class, message))
}

#[cfg(test)]
mod tests;
