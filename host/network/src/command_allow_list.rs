//! Command allow list: permits only known programs, only against the server of the current task, and without options
//! that access files or other hosts.
//!
//! Only measurement options are allowed. Options whose meaning differs between versions of a program are denied.

use std::net::{IpAddr, SocketAddr};

use crate::benchmark_tool::{Command, ToolError};

mod allowed_options;
mod argument_parser;

use allowed_options::{
    FORTIO_CLIENT, FORTIO_SERVER, IPERF3_CLIENT, IPERF3_SERVER, NETPERF, NETPERF_TEST, NETSERVER,
    QPERF_CLIENT, QPERF_SERVER, QPERF_TESTS,
};
use argument_parser::{Grammar, ParsedArgs};

/// Programs that may be run, by name without a path.
pub const ALLOWED_PROGRAMS: [&str; 5] = ["iperf3", "netperf", "netserver", "qperf", "fortio"];

/// The commands that a worker may run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AllowList {
    /// Names of additional programs for third-party tools. Their arguments are not checked.
    pub extra_programs: Vec<String>,
}

impl AllowList {
    /// Creates an allow list with additional programs. Names from [`ALLOWED_PROGRAMS`] are rejected, because the
    /// arguments of those programs must still be checked.
    pub fn with_extra_programs(extra_programs: Vec<String>) -> Result<Self, ToolError> {
        for program in &extra_programs {
            check_program_name(program)?;
            if ALLOWED_PROGRAMS.contains(&program.as_str()) {
                return Err(denied(format!(
                    "`{program}` is already allowed by default, and --allow cannot extend its list of permitted options; remove `--allow {program}`"
                )));
            }
        }
        Ok(Self { extra_programs })
    }

    pub fn check_server(&self, command: &Command) -> Result<(), ToolError> {
        let (program, args) = (command.program.as_str(), command.arguments.as_slice());
        check_environment(command)?;
        match program {
            "iperf3" => {
                let parsed = parse_args(program, &IPERF3_SERVER, args)?;
                reject_positionals(program, &parsed)?;
                require_option(program, parsed.has_flag(&["s", "server"]), "-s")
            }
            "netserver" => {
                let parsed = parse_args(program, &NETSERVER, args)?;
                reject_positionals(program, &parsed)?;
                // Without -D, netserver moves to another process group, where it could not be terminated.
                require_option(program, parsed.has_flag(&["D"]), "-D")
            }
            "netperf" => Err(denied("netperf cannot be used as a server")),
            "qperf" => reject_positionals(program, &parse_args(program, &QPERF_SERVER, args)?),
            "fortio" => check_fortio_server(args),
            _ => self.check_extra_program(program),
        }
    }

    /// Checks a client command. It may only contact `server`, which is an IP address or a DNS name.
    pub fn check_client(&self, command: &Command, server: &str) -> Result<(), ToolError> {
        let (program, args) = (command.program.as_str(), command.arguments.as_slice());
        if !is_host(server) {
            let message = format!("`{server}` is neither an IP address nor a DNS name");
            return Err(denied(message));
        }
        check_environment(command)?;
        match program {
            "netserver" => Err(denied("netserver cannot be used as a client")),
            "iperf3" => {
                let parsed = parse_args(program, &IPERF3_CLIENT, args)?;
                reject_positionals(program, &parsed)?;
                check_single_host(program, &parsed.option_values(&["c", "client"]), server)
            }
            "netperf" => check_netperf_client(args, server),
            "qperf" => {
                let parsed = parse_args(program, &QPERF_CLIENT, args)?;
                let (hosts, tests) = parsed.positionals.split_at(parsed.positionals.len().min(1));
                check_single_host(program, hosts, server)?;
                match tests.iter().find(|test| !QPERF_TESTS.contains(test)) {
                    None => Ok(()),
                    Some(test) => Err(denied(format!("qperf: test `{test}` is not allowed"))),
                }
            }
            "fortio" => check_fortio_client(args, server),
            _ => self.check_extra_program(program),
        }
    }

    fn check_extra_program(&self, program: &str) -> Result<(), ToolError> {
        if self.extra_programs.iter().any(|extra| extra == program) {
            return check_program_name(program);
        }
        let allowed: Vec<_> = ALLOWED_PROGRAMS
            .into_iter()
            .chain(self.extra_programs.iter().map(String::as_str))
            .collect();
        Err(denied(format!(
            "program `{program}` is not allowed (allowed: {}); start the worker with --allow PROGRAM to permit it",
            allowed.join(", ")
        )))
    }
}

fn denied(message: impl Into<String>) -> ToolError {
    ToolError::new("refused", message)
}

fn check_program_name(program: &str) -> Result<(), ToolError> {
    if program.is_empty() || program.contains('/') {
        return Err(denied(format!(
            "invalid program name `{program}`: expected a name without a path"
        )));
    }
    Ok(())
}

/// Checks the environment. Only `LC_ALL=C` is allowed: variables such as `LD_PRELOAD` can make a program load arbitrary
/// code.
fn check_environment(command: &Command) -> Result<(), ToolError> {
    let is_denied =
        |(name, value): &&(String, String)| (name.as_str(), value.as_str()) != ("LC_ALL", "C");
    match command.environment.iter().find(is_denied) {
        None => Ok(()),
        Some((name, _)) => Err(denied(format!(
            "{}: environment variable `{name}` is not allowed",
            command.program
        ))),
    }
}

/// Returns whether `text` is an IP address or a DNS name, and thus safe to use as an argument.
pub(crate) fn is_host(text: &str) -> bool {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
            && !label.starts_with('-')
            && !label.ends_with('-')
    };
    text.parse::<IpAddr>().is_ok() || text.len() <= 253 && text.split('.').all(is_label)
}

fn parse_args<'a>(
    program: &str,
    grammar: &Grammar,
    args: &'a [String],
) -> Result<ParsedArgs<'a>, ToolError> {
    grammar
        .parse(args)
        .map_err(|reason| denied(format!("{program}: {reason}")))
}

fn reject_positionals(program: &str, parsed: &ParsedArgs<'_>) -> Result<(), ToolError> {
    match parsed.positionals.first() {
        None => Ok(()),
        Some(argument) => Err(denied(format!(
            "{program}: unexpected argument `{argument}`"
        ))),
    }
}

fn require_option(program: &str, is_present: bool, option: &str) -> Result<(), ToolError> {
    if is_present {
        return Ok(());
    }
    Err(denied(format!("{program}: option {option} is required")))
}

/// Checks that the server is the only host. Given two hosts, some programs use the last and others use both.
fn check_single_host(program: &str, hosts: &[&str], server: &str) -> Result<(), ToolError> {
    match hosts {
        [host] if *host == server => Ok(()),
        [] => Err(denied(format!(
            "{program}: the command must specify the server address {server}"
        ))),
        [host] => Err(denied(format!(
            "{program}: host `{host}` is not allowed: the client may only connect to the benchmark server {server}"
        ))),
        _ => Err(denied(format!("{program}: only one host is allowed"))),
    }
}

fn check_netperf_client(args: &[String], server: &str) -> Result<(), ToolError> {
    let program = "netperf";
    let separator = args.iter().position(|arg| arg == "--");
    let (global_args, test_args) = args.split_at(separator.unwrap_or(args.len()));
    let parsed = parse_args(program, &NETPERF, global_args)?;
    reject_positionals(program, &parsed)?;
    // The host may be followed by a comma and an address family.
    let hosts: Vec<_> = parsed
        .option_values(&["H"])
        .into_iter()
        .map(|value| match value.split_once(',') {
            Some((host, "4" | "6" | "inet" | "inet6")) => host,
            _ => value,
        })
        .collect();
    check_single_host(program, &hosts, server)?;
    for name in parsed.option_values(&["t"]) {
        let name = name.to_ascii_uppercase();
        let allowed_prefixes = ["TCP_", "UDP_", "SCTP_"];
        if name != "OMNI"
            && !allowed_prefixes
                .iter()
                .any(|prefix| name.starts_with(prefix))
        {
            return Err(denied(format!("netperf: test `{name}` is not allowed")));
        }
    }
    let parsed = parse_args(
        program,
        &NETPERF_TEST,
        test_args.get(1..).unwrap_or_default(),
    )?;
    reject_positionals(program, &parsed)?;
    // netperf accepts either a list of output selectors or a file name for these options. Only lists are allowed.
    let is_list = |list: &&str| {
        list.bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"_,".contains(&byte))
    };
    match parsed
        .option_values(&["k", "o", "O"])
        .into_iter()
        .find(|value| !is_list(value))
    {
        None => Ok(()),
        Some(file) => Err(denied(format!(
            "netperf: `{file}` is not a list of output selectors; -k, -o and -O must not name a file"
        ))),
    }
}

fn check_fortio_server(args: &[String]) -> Result<(), ToolError> {
    let program = "fortio";
    let (subcommand, args) = split_subcommand(args, &["server", "tcp-echo"])?;
    let parsed = parse_args(program, &FORTIO_SERVER, args)?;
    reject_positionals(program, &parsed)?;
    // fortio's web UI and REST API would let anyone send requests from this worker to any host.
    if subcommand == "server" {
        require_option(
            program,
            parsed.option_values(&["ui-path"]) == [""],
            "-ui-path \"\"",
        )?;
    }
    // A path instead of a port would make fortio use a Unix socket.
    let is_port = |port: &str| {
        port == "disabled" || port.parse::<u16>().is_ok() || port.parse::<SocketAddr>().is_ok()
    };
    let ports = parsed
        .values
        .iter()
        .filter(|(name, _)| name.ends_with("-port"));
    for (name, port) in ports {
        if !is_port(port) {
            return Err(denied(format!("fortio: invalid port `{port}` for -{name}")));
        }
    }
    Ok(())
}

fn check_fortio_client(args: &[String], server: &str) -> Result<(), ToolError> {
    let (_, args) = split_subcommand(args, &["load"])?;
    let parsed = parse_args("fortio", &FORTIO_CLIENT, args)?;
    if let Some(file) = parsed
        .option_values(&["json"])
        .into_iter()
        .find(|file| *file != "-")
    {
        return Err(denied(format!(
            "fortio: -json must be `-` (stdout), not the file `{file}`"
        )));
    }
    check_url(
        parsed.positionals.first().copied().unwrap_or_default(),
        server,
    )
}

fn split_subcommand<'a>(
    args: &'a [String],
    allowed: &[&str],
) -> Result<(&'a str, &'a [String]), ToolError> {
    match args.split_first() {
        Some((first, rest)) if allowed.contains(&first.as_str()) => Ok((first, rest)),
        first => Err(denied(format!(
            "fortio: subcommand `{}` is not allowed: expected {}",
            first.map_or("", |(first, _)| first),
            allowed.join(" or ")
        ))),
    }
}

/// Checks that a URL refers to the server.
fn check_url(url: &str, server: &str) -> Result<(), ToolError> {
    let wrong_server = || {
        denied(format!(
            "fortio: `{url}` is not an http:// or tcp:// URL of the server {server}"
        ))
    };
    let rest = url
        .strip_prefix("tcp://")
        .or_else(|| url.strip_prefix("http://"))
        .ok_or_else(wrong_server)?;
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    let host = match authority.strip_prefix('[') {
        Some(ipv6) => ipv6.split(']').next().unwrap_or_default(),
        None => authority.split(':').next().unwrap_or_default(),
    };
    if host == server && !authority.contains('@') {
        return Ok(());
    }
    Err(wrong_server())
}

#[cfg(test)]
mod tests;
