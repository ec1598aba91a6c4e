//! Reads one entry of `observe`.

use std::time::Duration;

use kperf_cluster::observe::{
    Address, ComponentSpec, EndpointSpec, MetricSelector, PodAccess, PodSelector, Source,
    Verification,
};
use rustls_pki_types::{CertificateDer, pem::PemObject as _};

use super::{
    Components,
    address::{self, Location},
    control_plane::{self, CONTROL_PLANE, CONTROL_PLANE_KEYS},
};
use crate::{
    document::{
        FieldReader, get_non_null,
        source_map::{item_path, key_path},
    },
    keys::{Key, Presence, key_names, keys},
    plugins::file_access::FileAccess,
    yaml_value::{Mapping, Yaml},
};

/// The keys of an entry of `observe`.
pub const OBSERVE_KEYS: &[Key] = keys! {
    /// The value of the label `component` in the report. Without an address, the name of a started program or of a component of the local control plane.
    "name": String, required();
    /// Pods whose CPU and memory are read from their kubelets.
    "pods": Mapping(POD_KEYS), one_of();
    /// A Service, as `NAMESPACE/NAME[:PORT]`. Each of its pods is scraped.
    "service": String, one_of();
    /// A pod to scrape, as `NAMESPACE/NAME[:PORT]`.
    "pod": String, one_of();
    /// A Prometheus endpoint that this machine can reach. Its path defaults to `/metrics`.
    "url": String, one_of();
    /// With `pods`: the number or name of a port at which each pod is scraped too.
    "port": AnyOf(&[Integer, String]);
    /// The path of the metrics at a Service or pod.
    "path": String, default("/metrics");
    /// For a Service or pod. Defaults to `https` with `tls` or `serviceAccount`, and otherwise to `http`.
    "scheme": Enum(&["http", "https"]);
    /// Verification of the endpoint's certificate.
    "tls": Mapping(TLS_KEYS);
    /// Sends a short-lived token of this service account, given as `NAMESPACE/NAME`. With `url`, requires `--allow-token`.
    "serviceAccount": String;
    /// Up to 32 counters, gauges and histograms, as `NAME` or `NAME{LABEL="VALUE"}`. Matching series are summed.
    "metrics": List(&String);
    /// Time between polls, at least 100ms. Defaults to 1s at first, and then 5s.
    "interval": Duration;
    /// Go profiles to save, from `/debug/pprof` at the pod's port `pprof`, or else at the port of the metrics.
    "pprof": List(&Enum(PROFILES));
};
const POD_KEYS: &[Key] = keys! {
    /// The namespace of the pods.
    "namespace": String, required();
    /// A label selector, such as `app=web`. Defaults to all pods of the namespace.
    "selector": String;
};
const TLS_KEYS: &[Key] = keys! {
    /// A PEM file with the CA, relative to this file. Defaults to the system's CAs.
    "caFile": String;
    /// The name that the certificate must have.
    "serverName": String;
    /// Accepts any certificate. This is the default for a Service or pod without `caFile` and `serverName`.
    "insecureSkipVerify": Boolean;
};
const SOURCE_KEYS: [&str; 4] = ["pods", "service", "pod", "url"];
const ENDPOINT_KEYS: &[&str] = &[
    "path",
    "scheme",
    "tls",
    "serviceAccount",
    "metrics",
    "pprof",
];
pub(crate) const PROFILES: &[&str] = &["cpu", "heap", "allocs", "goroutine", "block", "mutex"];
const REPORT_LABELS: &[&str] = &["component", "metric", "statistic", "bound", "part"];
const MAX_LIST_ITEMS: usize = 32;
const MIN_INTERVAL: Duration = Duration::from_millis(100);

/// A mapping whose keys have been checked.
struct Fields<'a, 'b> {
    reader: &'a mut FieldReader<'b>,
    path: String,
    map: &'a Mapping,
}

impl FieldReader<'_> {
    /// Returns `None` after a problem.
    pub(super) fn component(
        &mut self,
        path: &str,
        item: &Yaml,
        files: &FileAccess,
        components: &mut Components,
    ) -> Option<()> {
        let has_source = SOURCE_KEYS.iter().any(|key| !item[*key].is_null());
        if item.as_str().or(item["name"].as_str()) == Some(CONTROL_PLANE) && !has_source {
            return self.control_plane_entry(path, item, components);
        }
        let mut entry = Fields::new(self, path.to_owned(), item, OBSERVE_KEYS)?;
        let name = entry.parse("name", parse_name)?;
        let known = components.specs.iter().find(|spec| spec.name == name);
        match known.map(|spec| spec.process().is_some()) {
            Some(true) if !has_source => return entry.add_to_local(&name, &mut components.specs),
            Some(true) => entry.reject(&["name"], &format!("the run starts and observes `{name}` itself; remove the address, or choose another name")),
            Some(false) => entry.reject(&["name"], &format!("duplicate component `{name}`")),
            None => {}
        }
        let interval = entry.interval();
        for source in entry.sources(files)? {
            if let Source::Endpoint(endpoint) = &source
                && let (Address::Host(host), Some(account)) =
                    (&endpoint.address, &endpoint.service_account)
            {
                let scheme = endpoint.tls.as_ref().map_or("http", |_| "https");
                let value = format!("{}/{}={scheme}://{host}", account.namespace, account.name);
                let flag = kperf_text::flag("--allow-token", &value);
                let message =
                    format!("a file alone cannot send a token to a URL; to allow it, add {flag}");
                let problem = self
                    .document
                    .problem(&key_path(path, "serviceAccount"), message);
                components.external_tokens.push((value, problem));
            }
            components.specs.push(ComponentSpec {
                name: name.clone(),
                source,
                interval,
                is_control_plane: false,
            });
        }
        Some(())
    }

    fn control_plane_entry(
        &mut self,
        path: &str,
        item: &Yaml,
        components: &mut Components,
    ) -> Option<()> {
        let (mut account, mut interval) = (None, None);
        if item.is_mapping() {
            let mut entry = Fields::new(self, path.to_owned(), item, CONTROL_PLANE_KEYS)?;
            account = entry.parse("serviceAccount", address::parse_object);
            interval = entry.interval();
        }
        if control_plane::select_local_metrics(&mut components.specs, interval) {
            if account.is_some() {
                let message = "has no effect, because the local control plane needs no token";
                self.add_problem(&key_path(path, "serviceAccount"), message);
            }
            return Some(());
        }
        let specs = control_plane::kubeadm_specs(account.as_ref(), interval);
        let mut names = specs.iter().map(|spec| &spec.name);
        if let Some(name) =
            names.find(|name| components.specs.iter().any(|spec| spec.name == **name))
        {
            let message = format!("duplicate component `{name}`, which `{CONTROL_PLANE}` includes");
            self.add_problem(path, message);
        }
        components.specs.extend(specs);
        Some(())
    }
}

impl<'a, 'b> Fields<'a, 'b> {
    fn new(
        reader: &'a mut FieldReader<'b>,
        path: String,
        value: &'a Yaml,
        keys: &[Key],
    ) -> Option<Self> {
        let Yaml::Mapping(map) = value else {
            let names = key_names(keys).join(", ");
            reader.add_problem(&path, format!("must be a mapping; its keys are: {names}"));
            return None;
        };
        if !reader.check_keys(&path, map, keys) && !reader.lenient {
            return None;
        }
        for key in keys {
            if key.presence == Presence::Required && get_non_null(map, key.name).is_none() {
                reader.add_problem(&path, format!("missing key `{}`", key.name));
            }
        }
        Some(Self { reader, path, map })
    }

    fn child(&mut self, key: &str, keys: &[Key]) -> Option<Fields<'_, 'b>> {
        let value = get_non_null(self.map, key)?;
        Fields::new(self.reader, key_path(&self.path, key), value, keys)
    }

    fn has(&self, key: &str) -> bool {
        get_non_null(self.map, key).is_some()
    }

    /// Reports each of the keys that is set.
    fn reject(&mut self, keys: &[&str], message: &str) {
        for key in keys {
            if self.has(key) {
                self.reader.add_problem(&key_path(&self.path, key), message);
            }
        }
    }

    fn parse<T, E: AsRef<str>>(
        &mut self,
        key: &str,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Option<T> {
        let parsed = parse(&self.reader.string(&self.path, self.map, key)?);
        parsed
            .map_err(|error| self.reject(&[key], error.as_ref()))
            .ok()
    }

    fn interval(&mut self) -> Option<Duration> {
        let interval = self.reader.duration(&self.path, self.map, "interval");
        if interval.is_some_and(|interval| interval < MIN_INTERVAL) {
            self.reject(&["interval"], "must be at least 100ms");
        }
        interval
    }

    fn parse_set<T: PartialEq>(
        &mut self,
        key: &str,
        parse: impl Fn(&str) -> Result<T, String>,
    ) -> Vec<T> {
        let path = key_path(&self.path, key);
        let list = get_non_null(self.map, key)
            .filter(|list| !list.as_sequence().is_some_and(Vec::is_empty));
        let texts = self.reader.string_list(&path, list);
        if texts.len() > MAX_LIST_ITEMS {
            self.reject(&[key], &format!("can have at most {MAX_LIST_ITEMS} items"));
        }
        let mut items = Vec::new();
        for (index, text) in texts.iter().take(MAX_LIST_ITEMS).enumerate() {
            match parse(text) {
                Ok(item) if items.contains(&item) => {}
                Ok(item) => items.push(item),
                Err(message) => self.reader.add_problem(&item_path(&path, index), message),
            }
        }
        items
    }

    /// Adds the metrics and the profiles of this entry to a process that the run starts.
    fn add_to_local(&mut self, name: &str, specs: &mut [ComponentSpec]) -> Option<()> {
        self.reject(
            &["port", "path", "scheme", "tls"],
            "has no effect, because the run knows the address of this process",
        );
        let interval = self.interval();
        for spec in specs.iter_mut().filter(|spec| spec.name == name) {
            spec.interval = interval.or(spec.interval);
        }
        let Some(endpoint) = specs
            .iter_mut()
            .find_map(|spec| spec.local_endpoint_mut(name))
        else {
            self.reject(
                &["metrics", "pprof", "serviceAccount"],
                "requires the key `metrics` in the set-up entry of this program",
            );
            return None;
        };
        endpoint.select(self.parse_set("metrics", parse_metric));
        for profile in self.parse_set("pprof", parse_profile) {
            if !endpoint.pprof.contains(&profile) {
                endpoint.pprof.push(profile);
            }
        }
        if let Some(account) = self.parse("serviceAccount", address::parse_object) {
            endpoint.service_account = Some(account);
        }
        Some(())
    }

    fn sources(&mut self, files: &FileAccess) -> Option<Vec<Source>> {
        let mut keys = SOURCE_KEYS.to_vec();
        keys.retain(|key| self.has(key));
        let location = match keys[..] {
            ["pods"] => return self.pod_sources(files),
            ["url"] => self.parse("url", address::parse_url)?,
            [key] => self.parse(key, |text| address::parse_object_port(key, text))?,
            _ => {
                let message = "must have exactly one of `pods`, `service`, `pod` and `url`, unless it names a process that the run starts";
                self.reader.add_problem(&self.path, message);
                return None;
            }
        };
        self.reject(&["port"], "requires `pods`; add the port to the address");
        Some(vec![self.endpoint(location, files)])
    }

    fn pod_sources(&mut self, files: &FileAccess) -> Option<Vec<Source>> {
        let mut fields = self.child("pods", POD_KEYS)?;
        let pods = PodSelector {
            namespace: fields.parse("namespace", address::parse_namespace)?,
            selector: fields
                .parse("selector", address::parse_selector)
                .unwrap_or_default(),
        };
        let kubelets = Source::Kubelets(pods.clone());
        if !self.has("port") {
            self.reject(ENDPOINT_KEYS, "requires `port`");
            return Some(vec![kubelets]);
        }
        let port = self.parse("port", address::parse_port)?;
        let location = Location {
            address: Address::Pods { pods, port },
            is_https: None,
            path: None,
        };
        Some(vec![kubelets, self.endpoint(location, files)])
    }

    fn endpoint(&mut self, location: Location, files: &FileAccess) -> Source {
        if location.is_https.is_some() {
            self.reject(&["scheme"], "the address already has a scheme");
        }
        if location.path.is_some() {
            self.reject(&["path"], "the URL already has a path");
        }
        let is_https = location
            .is_https
            .or(self.parse("scheme", address::parse_scheme))
            .unwrap_or(self.has("tls") || self.has("serviceAccount"));
        if !is_https {
            self.reject(&["tls"], "requires the scheme https");
        }
        let path = location.path.or(self.parse("path", address::parse_path));
        let tls = is_https.then(|| self.verification(files));
        let service_account = self.parse("serviceAccount", address::parse_object);
        let pod_access = match (&tls, &service_account) {
            (None | Some(Verification::Skip), None) => PodAccess::ProxyOrPortForward,
            _ => PodAccess::PortForward,
        };
        Source::Endpoint(Box::new(EndpointSpec {
            address: location.address,
            pod_access,
            path: path.unwrap_or_else(|| "/metrics".to_owned()),
            tls,
            service_account,
            metrics: self.parse_set("metrics", parse_metric),
            groups: Vec::new(),
            pprof: self.parse_set("pprof", parse_profile),
        }))
    }

    fn verification(&mut self, files: &FileAccess) -> Verification {
        let (mut ca, mut server_name, mut skips) = (None, None, None);
        if let Some(mut tls) = self.child("tls", TLS_KEYS) {
            ca = tls.parse("caFile", |path| read_ca(path, files));
            server_name = tls.reader.string(&tls.path, tls.map, "serverName");
            skips = tls.reader.boolean(&tls.path, tls.map, "insecureSkipVerify");
            if skips == Some(true) {
                tls.reject(
                    &["caFile", "serverName"],
                    "contradicts `insecureSkipVerify`",
                );
            }
        }
        // The API server connects to the named pod, whose certificate is usually self-signed.
        if skips.unwrap_or(!self.has("url") && ca.is_none() && server_name.is_none()) {
            return Verification::Skip;
        }
        Verification::Verify { ca, server_name }
    }
}

/// The name is also that of a directory of profiles.
pub(crate) fn parse_name(text: &str) -> Result<String, &'static str> {
    kperf_cluster::api::is_label_value(text)
        .then(|| text.to_owned())
        .ok_or("must have 1 to 63 letters, digits, `-`, `_` and `.`, and start and end with a letter or digit")
}

/// Parses `NAME` or `NAME{LABEL="VALUE",…}`.
fn parse_metric(text: &str) -> Result<MetricSelector, String> {
    let is_name = |name: &str| {
        !name.is_empty()
            && name
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "_:".contains(c))
    };
    let (name, rest) = text.split_once('{').unwrap_or((text, "}"));
    let (labels, _) = kperf_cluster::server_metrics::parse_labels(rest)
        .ok()
        .filter(|(labels, rest)| {
            rest.is_empty() && is_name(name) && labels.iter().all(|(key, _)| is_name(key))
        })
        .ok_or(r#"must be NAME or NAME{LABEL="VALUE"}"#)?;
    if let Some((key, _)) = labels.iter().find(|(key, _)| REPORT_LABELS.contains(key)) {
        return Err(format!("the label `{key}` is reserved for the report"));
    }
    let labels = labels
        .into_iter()
        .map(|(key, value)| (key.to_owned(), value.into_owned()))
        .collect();
    Ok(MetricSelector {
        name: name.to_owned(),
        labels,
    })
}

pub(crate) fn parse_profile(text: &str) -> Result<String, String> {
    let name = PROFILES.contains(&text).then(|| text.to_owned());
    name.ok_or_else(|| format!("expected one of: {}", PROFILES.join(", ")))
}

fn read_ca(path: &str, files: &FileAccess) -> Result<Vec<u8>, String> {
    let pem = files.read(path).map_err(|failure| failure.message)?;
    CertificateDer::from_pem_slice(pem.as_bytes())
        .map_err(|_| format!("{path} contains no PEM certificate"))?;
    Ok(pem.into_bytes())
}
