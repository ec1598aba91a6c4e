//! Runs an exec credential plugin, as client-go's `plugin/pkg/client/auth/exec` does.
//!
//! kube drops the token of a plugin that also returns a certificate. No message quotes the plugin's arguments, environment or
//! standard output, which may contain secrets.

use std::{
    io::{self, Read as _, Write as _},
    process::{ChildStderr, Command, Output, Stdio},
    sync::mpsc::{self, Receiver},
    thread,
    time::{Duration, SystemTime},
};

use kube::config::{ExecConfig, ExecInteractiveMode};
use serde::Deserialize;
use serde_json::json;

use super::{
    INVALID_TOKEN,
    certificate_source::renewal_delay,
    refresh::{self, Credential, CredentialSource, REFRESH_INTERVAL},
};
use crate::target::{client_certificate, error::TargetError};

/// A token is replaced this long before it expires.
const TOKEN_EXPIRY_MARGIN: Duration = Duration::from_secs(60);
/// This much of the end of the standard error is kept for the error message.
const STDERR_TAIL_BYTES: usize = 4096;
/// A process that the plugin started, such as a browser, may keep the standard error open after the plugin has exited.
const STDERR_CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Deserialize)]
struct ExecCredential {
    status: Option<Status>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Status {
    expiration_timestamp: Option<String>,
    token: Option<String>,
    client_certificate_data: Option<String>,
    client_key_data: Option<String>,
}

pub(super) struct ExecPlugin {
    config: ExecConfig,
    origin: String,
    /// The latest credential, and the `expirationTimestamp` that came with it.
    current: Credential,
    expiry: Option<SystemTime>,
}

impl ExecPlugin {
    /// Runs the plugin, and returns it with the first credential.
    pub(super) fn start(
        config: ExecConfig,
        origin: String,
    ) -> Result<(Self, Credential), TargetError> {
        let mut plugin = Self {
            config,
            origin,
            current: Credential::default(),
            expiry: None,
        };
        plugin.renew()?;
        // A plugin may first return the expired token from its cache.
        if plugin
            .expiry
            .is_some_and(|expiry| expiry <= SystemTime::now())
        {
            plugin.renew()?;
        }
        let credential = plugin.current.clone();
        Ok((plugin, credential))
    }

    fn renew(&mut self) -> Result<(), TargetError> {
        let renewed = self.run().and_then(|output| parse(&output));
        (self.current, self.expiry) = renewed.map_err(|reason| TargetError::Exec {
            origin: self.origin.clone(),
            command: (self.config.command.clone()).unwrap_or_else(|| "(no command)".to_owned()),
            reason,
        })?;
        Ok(())
    }

    /// Returns the plugin's standard output.
    fn run(&self) -> Result<Vec<u8>, String> {
        let config = &self.config;
        let program = config.command.as_ref();
        let mut command = Command::new(program.ok_or("has no command; set exec.command")?);
        command.args(config.args.iter().flatten());
        let variables = config.env.iter().flatten();
        command.envs(variables.filter_map(|entry| entry.get("name").zip(entry.get("value"))));

        let is_interactive = config.interactive_mode != Some(ExecInteractiveMode::Never);
        // A plugin that prompts for input needs the terminal itself.
        if !is_interactive {
            command.stdin(Stdio::null()).stderr(Stdio::piped());
        }
        let mut info = json!({
            "apiVersion": config.api_version,
            "kind": "ExecCredential",
            "spec": {"interactive": is_interactive},
        });
        if let Some(cluster) = config
            .cluster
            .as_ref()
            .filter(|_| config.provide_cluster_info)
        {
            info["spec"]["cluster"] = json!(cluster);
        }
        command.env("KUBERNETES_EXEC_INFO", info.to_string());

        let mut child = command.stdout(Stdio::piped()).spawn().map_err(|error| {
            let hint = config.install_hint.as_deref();
            let hint = hint.map_or_else(String::new, |hint| format!(". {}", hint.trim()));
            format!("cannot be started: {error}; is it installed and on the PATH?{hint}")
        })?;
        let stderr_tail = child.stderr.take().map(forward_stderr);
        let mut output = child
            .wait_with_output()
            .map_err(|error| format!("has no readable output: {error}"))?;
        if output.status.success() {
            return Ok(output.stdout);
        }
        output.stderr = stderr_tail
            .and_then(|tail| tail.recv_timeout(STDERR_CLOSE_TIMEOUT).ok())
            .unwrap_or_default();
        Err(describe_failure(&output))
    }
}

/// Passes on a plugin's standard error as it arrives, because the plugin may wait for the user to enter a login code.
/// The receiver gets the end of the text once the pipe has closed.
fn forward_stderr(mut pipe: ChildStderr) -> Receiver<Vec<u8>> {
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        let (mut buffer, mut tail) = ([0; STDERR_TAIL_BYTES], Vec::new());
        while let Ok(length @ 1..) = pipe.read(&mut buffer) {
            let (chunk, _) = buffer.split_at(length);
            io::stderr().write_all(chunk).ok();
            tail.extend_from_slice(chunk);
            tail.drain(..tail.len().saturating_sub(STDERR_TAIL_BYTES));
        }
        sender.send(tail).ok();
    });
    receiver
}

impl CredentialSource for ExecPlugin {
    fn fetch(&mut self) -> Result<Credential, String> {
        self.renew().map_err(|error| error.to_string())?;
        Ok(self.current.clone())
    }

    /// Only a 401 ends a token without an expiry.
    fn refresh_delay(&self) -> Duration {
        let for_token = self
            .expiry
            .filter(|_| self.current.token.is_some())
            .map(|expiry| {
                let remaining = expiry.duration_since(SystemTime::now()).unwrap_or_default();
                remaining
                    .saturating_sub(TOKEN_EXPIRY_MARGIN)
                    .max(REFRESH_INTERVAL)
            });
        let for_certificate = self.current.certificate.as_deref().map(renewal_delay);
        let delays = for_token.into_iter().chain(for_certificate);
        delays.min().unwrap_or(Duration::MAX)
    }
}

/// Returns the credential and its expiry. Like client-go, accepts YAML too.
fn parse(output: &[u8]) -> Result<(Credential, Option<SystemTime>), String> {
    let parsed: ExecCredential = serde_saphyr::from_slice(output).map_err(
        |_| "did not print a valid ExecCredential; run the command manually to see its output",
    )?;
    let status = parsed.status.ok_or(
        "printed an ExecCredential without status; log in again with the credential plugin's login command",
    )?;
    let expiry = status
        .expiration_timestamp
        .map(|text| text.parse::<jiff::Timestamp>());
    let expiry = expiry
        .transpose()
        .map_err(|_| "returned an expirationTimestamp that is not in RFC 3339 format")?;
    let non_empty = |text: Option<String>| text.filter(|text| !text.is_empty());
    let token = non_empty(status.token).map(|token| refresh::bearer(&token));
    let certificate = non_empty(status.client_certificate_data)
        .zip(non_empty(status.client_key_data))
        .map(|(chain, key)| client_certificate::from_pem(chain.as_bytes(), key.as_bytes()));
    let credential = Credential {
        token: token.transpose().map_err(|_| INVALID_TOKEN)?,
        certificate: certificate.transpose()?,
    };
    if credential.token.is_none() && credential.certificate.is_none() {
        return Err(
            "the plugin returned neither a token nor a certificate; run the command manually to see the cause".to_owned(),
        );
    }
    Ok((credential, expiry.map(SystemTime::from)))
}

/// Quotes the last lines of the standard error, which usually contain the cause of the failure.
pub(super) fn describe_failure(output: &Output) -> String {
    const MAX_LINES: usize = 3;
    const MAX_CHARS: usize = 400;
    let stderr = String::from_utf8_lossy(&output.stderr);
    let mut lines = Vec::from_iter(stderr.trim().lines().rev().take(MAX_LINES).map(str::trim));
    lines.reverse();
    let tail: String = lines.join(" ").chars().take(MAX_CHARS).collect();
    match tail.is_empty() {
        true => format!(
            "failed ({}); run the command manually to see the cause",
            output.status
        ),
        false => format!("failed ({}): {tail}", output.status),
    }
}
