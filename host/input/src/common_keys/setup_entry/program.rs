//! Parses a set-up entry with `start`. An argument or an environment variable may be a secret, so no message quotes one.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr},
    path::{Path, PathBuf, absolute},
    time::Duration,
};

use http::Uri;
use kperf_cluster::observe::ObjectName;
use serde_json::{Map, Value, json};

use super::{DEFAULT_TIMEOUT, port_references, written_entry::WrittenEntry};
use crate::{
    common_keys::observe::{PROFILES, parse_name, parse_object, parse_profile},
    document::{
        FieldReader, get_non_null,
        source_map::{item_path, key_path},
    },
    keys::{Key, keys},
    plugins::file_access::parent_dir,
    yaml_value::{Mapping, Yaml},
};

pub(super) const READY_KEYS: &[Key] = keys! {
    /// With `start`: a URL on loopback that responds with 2xx once the program is ready.
    "url": String, one_of();
    /// With `start`: text that the program logs once it is ready.
    "log": String, one_of();
};
pub(super) const PPROF_KEYS: &[Key] = keys! {
    /// The address of `/debug/pprof`, such as `http://127.0.0.1:$port(pprof)`.
    "url": String, required();
    /// The Go profiles to save.
    "profiles": List(&Enum(PROFILES)), default("[cpu, heap]");
};
const DEFAULT_PROFILES: [&str; 2] = ["cpu", "heap"];
/// These variables select the program's cluster, its certificates, or the code that it runs.
const RESERVED_VARIABLES: [&str; 3] = ["KUBECONFIG", "PATH", "TMPDIR"];
const RESERVED_PREFIXES: [&str; 4] = ["LD_", "DYLD_", "KUBERNETES_SERVICE_", "KUBERNETES_MASTER"];
/// Stands for `$port(NAME)` while an address is validated.
const SAMPLE_PORT: u16 = 1;
/// The measurement needs its baselines before the program is killed.
const MIN_RESTART_TIME: Duration = Duration::from_secs(1);

/// A program that the set-up starts. Its texts still refer to `$port(NAME)`, `$kubeconfig`, `$namespace` and `$run`.
#[derive(Clone, Debug, PartialEq)]
pub struct ProgramSpec {
    /// The name of its component and its log.
    pub name: String,
    /// As the user wrote it, and as `--allow` names it.
    pub program: String,
    /// `None` for a program that is searched in `PATH`.
    pub path: Option<PathBuf>,
    pub arguments: Vec<String>,
    pub environment: BTreeMap<String, String>,
    /// The working directory, which is that of the file.
    pub directory: PathBuf,
    pub ready: Option<ProgramReadiness>,
    pub timeout: Duration,
    /// A URL.
    pub metrics: Option<String>,
    pub pprof: Option<PprofSpec>,
    /// A port.
    pub webhooks: Option<String>,
    /// `NAMESPACE/NAME`.
    pub service_account: Option<String>,
    /// The time in the measured period at which the program is killed and started again.
    pub restart_at: Option<Duration>,
    /// Such as `test.yaml:5:5: setup[1].start`.
    pub location: String,
}

#[derive(Clone, Debug, PartialEq)]
pub enum ProgramReadiness {
    Url(String),
    Log(String),
}

#[derive(Clone, Debug, PartialEq)]
pub struct PprofSpec {
    pub url: String,
    pub profiles: Vec<String>,
}

impl ProgramSpec {
    /// The arguments and the values of the environment.
    pub fn inputs(&self) -> impl Iterator<Item = &String> {
        self.arguments.iter().chain(self.environment.values())
    }

    fn ready_url(&self) -> Option<&String> {
        match &self.ready {
            Some(ProgramReadiness::Url(url)) => Some(url),
            _ => None,
        }
    }

    /// The URLs at which the program is expected to listen, each with its key.
    fn endpoints(&self) -> Vec<(&'static str, String)> {
        let urls = [
            ("webhooks", self.webhook_url()),
            ("metrics", self.metrics.clone()),
            ("ready", self.ready_url().cloned()),
            ("pprof", self.pprof.as_ref().map(|pprof| pprof.url.clone())),
        ];
        urls.into_iter()
            .filter_map(|(key, url)| Some((key, url?)))
            .collect()
    }

    /// The ports that are written as numbers, each with its key.
    pub fn fixed_ports(&self) -> impl Iterator<Item = (u16, &'static str)> {
        let endpoints = self.endpoints().into_iter();
        endpoints.filter_map(|(key, url)| Some((loopback_port(&url)?, key)))
    }

    /// Whether the set-up waits for anything after the start.
    pub fn has_readiness(&self) -> bool {
        self.ready.is_some() || self.metrics.is_some() || self.webhooks.is_some()
    }

    pub fn webhook_url(&self) -> Option<String> {
        let port = self.webhooks.as_ref()?;
        Some(format!("https://127.0.0.1:{port}"))
    }

    pub fn service_account_name(&self) -> Option<ObjectName> {
        parse_object(self.service_account.as_ref()?).ok()
    }

    /// Applies `replace` to each text that may refer to a value of the run.
    #[must_use]
    pub fn map_texts(mut self, replace: impl Fn(&str) -> String) -> Self {
        let ready = self.ready.as_mut();
        let texts = (self.arguments.iter_mut())
            .chain(self.environment.values_mut())
            .chain(ready.map(|(ProgramReadiness::Url(text) | ProgramReadiness::Log(text))| text))
            .chain(&mut self.metrics)
            .chain(self.pprof.as_mut().map(|pprof| &mut pprof.url))
            .chain(&mut self.webhooks)
            .chain(&mut self.service_account);
        for text in texts {
            *text = replace(text);
        }
        self
    }

    pub(super) fn to_json(&self) -> Value {
        let words = Vec::from_iter(std::iter::once(&self.program).chain(&self.arguments));
        let ready = self.ready.as_ref().map(|ready| match ready {
            ProgramReadiness::Url(url) => json!({"url": url}),
            ProgramReadiness::Log(text) => json!({"log": text}),
        });
        let pprof = self.pprof.as_ref();
        let entries = [
            ("start", json!(words)),
            ("name", json!(self.name)),
            ("env", json!(self.environment)),
            ("ready", json!(ready)),
            ("timeout", json!(self.timeout.as_secs_f64())),
            ("metrics", json!(self.metrics)),
            (
                "pprof",
                json!(pprof.map(|pprof| json!({"url": pprof.url, "profiles": pprof.profiles}))),
            ),
            ("webhooks", json!(self.webhooks)),
            ("serviceAccount", json!(self.service_account)),
            (
                "restartAt",
                json!(self.restart_at.map(|at| at.as_secs_f64())),
            ),
        ];
        let entries = entries.into_iter().filter(|(_, value)| !value.is_null());
        Map::from_iter(entries.map(|(key, value)| (key.to_owned(), value))).into()
    }
}

impl FieldReader<'_> {
    pub(super) fn program(
        &mut self,
        path: &str,
        map: &Mapping,
        written: &WrittenEntry<'_>,
    ) -> Option<ProgramSpec> {
        let start_path = key_path(path, "start");
        let (program, arguments) = self.command_line(&start_path, map.get("start")?, written)?;
        let directory = parent_dir(&self.document.file);
        let base = match written.starts_on_command_line(&["start", "0"]) {
            true => Path::new("."),
            false => &directory,
        };
        let metrics = self.string(path, map, "metrics");
        let spec = ProgramSpec {
            name: self.program_name(path, map, &program, written),
            path: program
                .contains('/')
                .then(|| to_absolute(&base.join(&program))),
            program,
            arguments,
            environment: self.environment(path, map, written),
            directory,
            ready: self.program_readiness(path, map),
            timeout: self
                .duration(path, map, "timeout")
                .unwrap_or(DEFAULT_TIMEOUT),
            pprof: self.pprof(path, map, metrics.as_ref()),
            metrics,
            webhooks: self.string(path, map, "webhooks"),
            service_account: self.string(path, map, "serviceAccount"),
            restart_at: self.duration(path, map, "restartAt"),
            location: self.document.problem(&start_path, "").location(),
        };
        if let Some(Err(message)) = spec.service_account.as_deref().map(parse_object) {
            self.add_problem(&key_path(path, "serviceAccount"), message);
        }
        if spec.restart_at.is_some_and(|at| at < MIN_RESTART_TIME) {
            self.add_problem(&key_path(path, "restartAt"), "must be at least 1s");
        }
        for (key, url) in spec.endpoints() {
            if let Err(message) = check_endpoint(&spec, key, &url) {
                self.add_problem(&key_path(path, key), message);
            }
        }
        Some(spec)
    }

    fn command_line(
        &mut self,
        path: &str,
        value: &Yaml,
        written: &WrittenEntry<'_>,
    ) -> Option<(String, Vec<String>)> {
        let Some((program, items)) = value.as_sequence().and_then(|words| words.split_first())
        else {
            let message = "must be a list of a program and its arguments, such as [./manager, --workers=2]; no shell is used";
            self.add_problem(path, message);
            return None;
        };
        let program = self.text(&item_path(path, 0), program)?;
        let mut arguments = Vec::new();
        for (index, item) in (1..).zip(items) {
            let argument = self.text(&item_path(path, index), item)?;
            arguments.push(written.resolve_path(&["start", &index.to_string()], argument));
        }
        Some((program, arguments))
    }

    /// A program that is a variable has that variable's name, so that the variants of an experiment have the same component.
    fn program_name(
        &mut self,
        path: &str,
        map: &Mapping,
        program: &str,
        written: &WrittenEntry<'_>,
    ) -> String {
        let file_name = program.rsplit('/').next().unwrap_or_default();
        let default = written.program_variable().unwrap_or(file_name);
        let name = self.string(path, map, "name");
        let name = name.unwrap_or_else(|| default.to_owned());
        if let Err(message) = parse_name(&name) {
            self.add_problem(&key_path(path, "name"), message);
        }
        name
    }

    fn environment(
        &mut self,
        path: &str,
        map: &Mapping,
        written: &WrittenEntry<'_>,
    ) -> BTreeMap<String, String> {
        let path = key_path(path, "env");
        let mut environment = BTreeMap::new();
        let Some(entries) = get_non_null(map, "env") else {
            return environment;
        };
        if !entries.is_mapping() {
            self.add_problem(&path, "must be a mapping from names to values");
        }
        for (name, value) in entries.as_mapping().into_iter().flatten() {
            let name = name.scalar_text().unwrap_or_default();
            if name.is_empty() || !name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_') {
                self.add_problem(&path, "a name must consist of letters, digits and `_`");
            } else if is_reserved(&name) {
                let message = "a file cannot set this variable, because it selects the program's cluster, certificates or code; remove it";
                self.add_problem(&key_path(&path, &name), message);
            } else if let Some(text) = self.text(&key_path(&path, &name), value) {
                let text = written.resolve_path(&["env", &name], text);
                environment.insert(name, text);
            }
        }
        environment
    }

    fn program_readiness(&mut self, path: &str, map: &Mapping) -> Option<ProgramReadiness> {
        let path = key_path(path, "ready");
        if let Yaml::Mapping(ready) = get_non_null(map, "ready")? {
            self.check_keys(&path, ready, READY_KEYS);
            match ["url", "log"].map(|key| self.string(&path, ready, key)) {
                [Some(url), None] => return Some(ProgramReadiness::Url(url)),
                [None, Some(text)] => return Some(ProgramReadiness::Log(text)),
                _ => {}
            }
        }
        self.add_problem(&path, "with `start`, expected {url: URL} or {log: TEXT}");
        None
    }

    fn pprof(&mut self, path: &str, map: &Mapping, metrics: Option<&String>) -> Option<PprofSpec> {
        let path = key_path(path, "pprof");
        let (url, list) = match get_non_null(map, "pprof")? {
            Yaml::Mapping(pprof) => {
                self.check_keys(&path, pprof, PPROF_KEYS);
                (
                    self.string(&path, pprof, "url"),
                    get_non_null(pprof, "profiles"),
                )
            }
            list @ Yaml::Sequence(_) => (metrics.cloned(), Some(list)),
            _ => (None, None),
        };
        let Some(url) = url else {
            let message = "expected {url: URL} or, with `metrics` at the same port, a list such as [cpu, heap]";
            self.add_problem(&path, message);
            return None;
        };
        let mut profiles = match list {
            Some(_) => self.string_list(&path, list),
            None => DEFAULT_PROFILES.map(str::to_owned).into(),
        };
        profiles.sort();
        profiles.dedup();
        if let Some(message) = profiles.iter().find_map(|name| parse_profile(name).err()) {
            self.add_problem(&path, message);
        }
        Some(PprofSpec { url, profiles })
    }
}

fn is_reserved(name: &str) -> bool {
    RESERVED_VARIABLES.contains(&name)
        || RESERVED_PREFIXES
            .iter()
            .any(|prefix| name.starts_with(prefix))
}

fn check_endpoint(spec: &ProgramSpec, key: &str, url: &str) -> Result<(), String> {
    let sample = port_references::substitute(url, |_| Some(SAMPLE_PORT));
    let is_port = |text: &String| {
        let port = port_references::substitute(text, |_| Some(SAMPLE_PORT));
        matches!(port.parse::<u16>(), Ok(1..))
    };
    if key == "webhooks" && !spec.webhooks.as_ref().is_some_and(is_port) {
        return Err("must be a port from 1 to 65535, or `$port(NAME)`".to_owned());
    }
    if loopback_port(&sample).is_none() {
        return Err(
            "must be a URL on loopback, such as http://127.0.0.1:$port(NAME)/PATH".to_owned(),
        );
    }
    let is_passed = |name: &&str| {
        let mut passed = spec.inputs().flat_map(|text| port_references::names(text));
        passed.any(|passed| passed == *name)
    };
    match port_references::names(url).find(|name| !is_passed(name)) {
        Some(name) => Err(format!(
            "the program does not receive `$port({name})`; pass it in `start` or `env`"
        )),
        None => Ok(()),
    }
}

/// Returns `None` unless the text is an HTTP URL on loopback, with a port and without credentials.
fn loopback_port(url: &str) -> Option<u16> {
    let uri: Uri = url.parse().ok()?;
    let ip: IpAddr = match uri.host()? {
        "localhost" => Ipv4Addr::LOCALHOST.into(),
        host => host.trim_matches(['[', ']']).parse().ok()?,
    };
    let is_valid = ip.is_loopback()
        && matches!(uri.scheme_str(), Some("http" | "https"))
        && !uri.authority()?.as_str().contains('@');
    uri.port_u16().filter(|_| is_valid)
}

/// The program has another working directory than this process.
pub(super) fn to_absolute(path: &Path) -> PathBuf {
    absolute(path).unwrap_or_else(|_| path.to_owned())
}
