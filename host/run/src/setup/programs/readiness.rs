//! Waits until a started program is ready.

use std::{fs::File, io::Read as _, path::Path, time::Duration};

use anyhow::anyhow;
use http::{StatusCode, Uri};
use kperf_cluster::Session;
use kperf_input::common_keys::{ProgramReadiness, ProgramSpec};
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _},
    http_client::{self, HttpsClient, Trust},
};
use tokio::time::{Instant, timeout};

use crate::setup::{SetupListener, apply::at};

const POLL_INTERVAL: Duration = Duration::from_millis(50);
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

enum Unready {
    Pending(String),
    /// Waiting would not help.
    Denied(String),
}

/// Waits for the program's `ready`, `metrics` and `webhooks`. Returns the reason if it does not become ready.
pub(super) async fn wait(
    spec: &ProgramSpec,
    log: &Path,
    session: &Session,
    listener: &dyn SetupListener,
) -> Result<Option<String>, ExitError> {
    // Programs generate self-signed certificates for their metrics. The probes stay on loopback, and send no credentials.
    let client = http_client::build_client(Trust::Unverified).map_err(|error| anyhow!(error));
    let mut probes = Probes {
        spec,
        client: client.or_exit(Exit::Failure)?,
        log: File::open(log).or_exit(Exit::Failure)?,
        unsearched: Vec::new(),
        has_logged: false,
    };
    let started = Instant::now();
    loop {
        let reason = match probes.check().await {
            Ok(()) => return Ok(None),
            Err(Unready::Denied(reason)) => return Ok(Some(format!("is not ready: {reason}"))),
            Err(Unready::Pending(reason)) => reason,
        };
        if started.elapsed() >= spec.timeout {
            let seconds = kperf_text::seconds(spec.timeout.as_secs_f64());
            return Ok(Some(format!(
                "is not ready after the `timeout` of {seconds}: {reason}"
            )));
        }
        listener.on_progress(&format!("setup: starting {}: {reason}", spec.name), 0, 0);
        session.sleep(POLL_INTERVAL).await.map_err(at("setup"))?;
    }
}

struct Probes<'a> {
    spec: &'a ProgramSpec,
    client: HttpsClient,
    log: File,
    /// The end of the log, in which the text of `ready` may begin.
    unsearched: Vec<u8>,
    has_logged: bool,
}

impl Probes<'_> {
    async fn check(&mut self) -> Result<(), Unready> {
        let spec = self.spec;
        if let Some(url) = spec.webhook_url() {
            let connect = http_client::connect(parse(&url)?, Trust::Unverified);
            if !matches!(timeout(PROBE_TIMEOUT, connect).await, Ok(Ok(()))) {
                let reason = "the port of `webhooks` accepts no TLS connection";
                return Err(Unready::Pending(reason.to_owned()));
            }
        }
        if let Some(url) = &spec.metrics {
            self.get("metrics", url).await?;
        }
        match &spec.ready {
            Some(ProgramReadiness::Url(url)) => self.get("ready", url).await,
            Some(ProgramReadiness::Log(text)) => self.search_log(text),
            None => Ok(()),
        }
    }

    async fn get(&self, key: &str, url: &str) -> Result<(), Unready> {
        let Ok(Ok(response)) = timeout(PROBE_TIMEOUT, self.client.get(parse(url)?)).await else {
            return Err(Unready::Pending(format!(
                "the URL of `{key}` does not respond"
            )));
        };
        let status = response.status();
        let reason = format!("the URL of `{key}` responds with HTTP {}", status.as_u16());
        match status {
            _ if status.is_success() => Ok(()),
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Err(Unready::Denied(format!(
                "{reason}; turn its authentication off, for example with --metrics-secure=false"
            ))),
            _ => Err(Unready::Pending(reason)),
        }
    }

    fn search_log(&mut self, text: &str) -> Result<(), Unready> {
        if !self.has_logged && self.log.read_to_end(&mut self.unsearched).is_ok() {
            self.has_logged = String::from_utf8_lossy(&self.unsearched).contains(text);
            let searched = self.unsearched.len().saturating_sub(text.len());
            self.unsearched.drain(..searched);
        }
        let reason = "its log lacks the text of `ready`";
        (self.has_logged.then_some(())).ok_or_else(|| Unready::Pending(reason.to_owned()))
    }
}

fn parse(url: &str) -> Result<Uri, Unready> {
    url.parse()
        .map_err(|error| Unready::Denied(format!("invalid URL: {error}")))
}
