//! Checks whether a started program is ready.

use std::{
    fs::File,
    io::{self, Read as _, Seek as _, SeekFrom},
    path::Path,
    time::Duration,
};

use http::{StatusCode, Uri};
use kperf_input::common_keys::{ProgramReadiness, ProgramSpec};
use kperf_monitoring::observe::ScrapeRegistry;
use kperf_process::http_client::{self, HttpsClient, Trust};
use tokio::time::timeout;

const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) enum Unready {
    Pending(String),
    /// Waiting would not help.
    Denied(String),
}

pub(super) struct Probes<'a> {
    spec: &'a ProgramSpec,
    client: HttpsClient,
    scrapes: &'a ScrapeRegistry,
    log: File,
    /// The end of the log, in which the text of `ready` may begin.
    unsearched: Vec<u8>,
    has_logged: bool,
}

impl<'a> Probes<'a> {
    pub(super) fn new(
        spec: &'a ProgramSpec,
        client: HttpsClient,
        scrapes: &'a ScrapeRegistry,
        log: &Path,
        log_offset: u64,
    ) -> io::Result<Self> {
        let mut log = File::open(log)?;
        log.seek(SeekFrom::Start(log_offset))?;
        Ok(Self {
            spec,
            client,
            scrapes,
            log,
            unsearched: Vec::new(),
            has_logged: false,
        })
    }

    /// Checks the program's `ready`, `metrics` and `webhooks`.
    pub(super) async fn check(&mut self) -> Result<(), Unready> {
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
            self.scrapes.record(url);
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
