//! Builds a [`kube::Config`] from kubeconfig files, following kubectl's rules: missing files in `KUBECONFIG` are
//! skipped, the first file that defines a name wins, and only the selected context, cluster and user must be valid.
//! Errors name the file, context, user and key.

use std::{
    io,
    path::{Path, PathBuf},
};

use kperf_text::file::{self, Kind, Problem};
use kube::config::{AuthInfo, Cluster, ExecAuthCluster};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;
use serde_saphyr::{DuplicateKeyPolicy, from_multiple_with_options};

use crate::target::{
    as_kubeconfig::change_paths,
    environment::Environment,
    error::TargetError,
    loaded::Loaded,
    secrets,
    server::complete_url,
    settings::{check_cluster, check_user},
};

/// A kubeconfig in which only the names of the contexts, clusters and users have been parsed.
#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Kubeconfig {
    pub(crate) current_context: String,
    contexts: Vec<Part>,
    clusters: Vec<Part>,
    users: Vec<Part>,
}

#[derive(Clone, Deserialize)]
struct Part {
    #[serde(default)]
    name: String,
    /// The settings are nested under the key `context`, `cluster` or `user`.
    #[serde(flatten)]
    fields: Value,
}

impl Kubeconfig {
    fn parts(&self, kind: &str) -> &[Part] {
        match kind {
            "context" => &self.contexts,
            "cluster" => &self.clusters,
            _ => &self.users,
        }
    }
}

/// The settings of a context, cluster or user, and their location.
struct Found<'f> {
    path: &'f Path,
    settings: &'f Value,
    /// The file, the context and the entry, for error messages.
    origin: String,
}

impl Found<'_> {
    fn read<T: Default + DeserializeOwned>(&self) -> Result<T, TargetError> {
        if self.settings.is_null() {
            return Ok(T::default());
        }
        // The parser's own message quotes the value, which may be a secret.
        serde_path_to_error::deserialize(self.settings).map_err(|error| TargetError::Setting {
            origin: self.origin.clone(),
            key: error.path().to_string(),
            reason: "has an invalid value".into(),
        })
    }

    /// Resolves a path relative to the directory of the kubeconfig.
    fn beside(&self, path: &str) -> String {
        let folder = self.path.parent().unwrap_or(Path::new(""));
        folder.join(path).to_string_lossy().into_owned()
    }
}

pub(crate) fn load(
    environment: &Environment,
    path: Option<&Path>,
    context: Option<&str>,
) -> Result<Loaded, TargetError> {
    pick(&read(&paths(environment, path)?)?, context)
}

pub(crate) fn pick(
    files: &[(PathBuf, Kubeconfig)],
    context: Option<&str>,
) -> Result<Loaded, TargetError> {
    let names = names_of(files);
    let mut current = files.iter().map(|(_, file)| &*file.current_context);
    let chosen = context.or_else(|| current.find(|name| !name.is_empty()));
    let Some(context_name) = chosen else {
        return Err(TargetError::NoCurrentContext {
            origin: names,
            // Shell-quoted, because users paste a name after `--context`.
            available: available(files, "context", |name| kperf_text::word(name)),
        });
    };
    let context = find(files, "context", context_name, None)?;
    let text = |key: &str| context.settings[key].as_str().unwrap_or_default();

    let found = find(files, "cluster", text("cluster"), Some(context_name))?;
    let mut cluster: Cluster = found.read()?;
    let authority = cluster.certificate_authority.as_mut();
    if let Some(path) = authority.filter(|path| !path.is_empty()) {
        *path = found.beside(path);
    }
    let cluster_origin = found.origin;
    let mut warnings = Vec::new();
    let authorities = check_cluster(&mut cluster, &cluster_origin, &mut warnings)?;

    let mut user = AuthInfo::default();
    let mut user_name = "anonymous".to_owned();
    let mut user_origin = format!("{names}: context {context_name:?}");
    if !text("user").is_empty() {
        match find(files, "user", text("user"), Some(context_name)) {
            Ok(found) => {
                user = found.read()?;
                change_paths(&mut user, |path| found.beside(path));
                // Register the secrets before unused credentials are dropped: plugins must not see those either.
                secrets::note_user(&user);
                check_user(&mut user, &found.origin)?;
                user_origin = found.origin;
                user_name = format!("{:?}", text("user"));
                if let Some(other) = user.impersonate.as_ref().filter(|name| !name.is_empty()) {
                    user_name.push_str(&format!(" impersonating {other:?}"));
                }
            }
            // kubectl also continues without the user.
            Err(_) => warnings.push(format!(
                "{user_origin}: user {:?} not found; requests are anonymous",
                text("user")
            )),
        }
    }

    let mut config = config_of(&cluster, authorities, user, &cluster_origin)?;
    if !text("namespace").is_empty() {
        config.default_namespace = text("namespace").to_owned();
    }
    Ok(Loaded {
        description: format!("context {context_name:?} of {names}"),
        context: Some(context_name.to_owned()),
        user: user_name,
        config,
        cluster_origin,
        user_origin,
        proxy_url: cluster.proxy_url,
        warnings,
    })
}

/// Finds an entry; the first file that defines the name wins. `context` is the selected context, for messages.
fn find<'f>(
    files: &'f [(PathBuf, Kubeconfig)],
    kind: &'static str,
    name: &str,
    context: Option<&str>,
) -> Result<Found<'f>, TargetError> {
    let of_context = context.map(|name| format!(": context {name:?}"));
    let of_context = of_context.unwrap_or_default();
    let found = files.iter().find_map(|(path, file)| {
        let part = file.parts(kind).iter().find(|part| part.name == name)?;
        Some(Found {
            path,
            settings: &part.fields[kind],
            origin: format!("{}{of_context}: {kind} {name:?}", path.display()),
        })
    });
    found.ok_or_else(|| TargetError::Unknown {
        origin: format!("{}{of_context}", names_of(files)),
        kind,
        name: name.to_owned(),
        available: available(files, kind, |name| format!("{name:?}")),
    })
}

/// Lists the names of all entries of a kind.
fn available(
    files: &[(PathBuf, Kubeconfig)],
    kind: &str,
    quoted: impl Fn(&str) -> String,
) -> String {
    let mut names = Vec::new();
    for part in files.iter().flat_map(|(_, file)| file.parts(kind)) {
        let name = quoted(&part.name);
        if !names.contains(&name) {
            names.push(name);
        }
    }
    if names.is_empty() {
        "none".into()
    } else {
        names.join(", ")
    }
}

/// Builds the configuration without a proxy. kube reads proxy variables differently from Go; see
/// [`crate::target::proxy`].
fn config_of(
    cluster: &Cluster,
    authorities: Option<Vec<Vec<u8>>>,
    user: AuthInfo,
    origin: &str,
) -> Result<kube::Config, TargetError> {
    let setting = |key: &str, reason: String| TargetError::setting(origin, key, reason);
    let is_insecure = cluster.insecure_skip_tls_verify == Some(true);
    let has_certificate =
        user.client_certificate.is_some() || user.client_certificate_data.is_some();
    let is_https = authorities.is_some() || is_insecure || has_certificate;
    let server = cluster.server.as_deref().unwrap_or_default();
    let url = complete_url(server, if is_https { "https" } else { "http" });
    let url = url
        .parse()
        .map_err(|error| setting("server", format!("is not a URL ({error})")))?;
    let mut config = kube::Config::new(url);
    config.root_cert = authorities;
    config.accept_invalid_certs = is_insecure;
    config.disable_compression = cluster.disable_compression == Some(true);
    config.tls_server_name.clone_from(&cluster.tls_server_name);
    config.auth_info = user;
    if let Some(exec) = &mut config.auth_info.exec
        && exec.provide_cluster_info
    {
        let info = ExecAuthCluster::try_from(cluster);
        exec.cluster =
            Some(info.map_err(|error| setting("certificate-authority", error.to_string()))?);
    }
    Ok(config)
}

fn paths(environment: &Environment, path: Option<&Path>) -> Result<Vec<PathBuf>, TargetError> {
    if let Some(path) = path {
        return Ok(vec![path.to_owned()]);
    }
    let listed = environment.kubeconfig_files();
    if listed.is_empty() {
        return environment
            .home_kubeconfig()
            .map(|path| vec![path])
            .ok_or_else(|| TargetError::NoTarget {
                looked: "KUBECONFIG is not set and there is no home directory".into(),
            });
    }
    let present: Vec<_> = listed
        .iter()
        .filter(|path| path.exists())
        .cloned()
        .collect();
    if present.is_empty() {
        return Err(TargetError::NoTarget {
            looked: format!(
                "KUBECONFIG is set to {}, which does not exist",
                join(&listed)
            ),
        });
    }
    Ok(present)
}

/// Parses a kubeconfig that does not come from a file.
pub(crate) fn parse(text: &str) -> Result<Kubeconfig, TargetError> {
    parse_of(Path::new("kubeconfig"), text)
}

fn parse_of(path: &Path, text: &str) -> Result<Kubeconfig, TargetError> {
    // The parsers' own messages quote the file content, which may include a key or a token.
    let invalid = |position, reason: String| TargetError::Parse {
        path: path.to_owned(),
        position,
        reason,
    };
    let options = serde_saphyr::options! { duplicate_keys: DuplicateKeyPolicy::LastWins };
    let documents: Vec<Value> = from_multiple_with_options(text, options).map_err(|error| {
        let position = error.location().map(|at| (at.line(), at.column()));
        invalid(position, "the YAML is malformed".into())
    })?;
    let mut all = Kubeconfig::default();
    for document in documents.into_iter().map(as_go_reads) {
        if document.is_null() {
            continue;
        }
        let next: Kubeconfig = serde_path_to_error::deserialize(document)
            .map_err(|error| invalid(None, format!("{} has the wrong type", error.path())))?;
        if all.current_context.is_empty() {
            all.current_context = next.current_context;
        }
        all.contexts.extend(next.contexts);
        all.clusters.extend(next.clusters);
        all.users.extend(next.users);
    }
    Ok(all)
}

/// Normalises a document to match Go's decoder: null means absent, and integers become strings because no kubeconfig
/// setting is a number.
fn as_go_reads(value: Value) -> Value {
    match value {
        Value::Object(fields) => {
            let fields = fields.into_iter();
            // Extensions are passed to exec credential plugins unchanged.
            let fields = fields.map(|(key, value)| match key == "extension" {
                true => (key, value),
                false => (key, as_go_reads(value)),
            });
            let is_there = |(key, value): &(String, Value)| key == "extension" || !value.is_null();
            fields.filter(is_there).collect()
        }
        Value::Array(items) => {
            let items = items.into_iter().map(as_go_reads);
            items.filter(|item| !item.is_null()).collect()
        }
        // Converting a float would lose digits, so it stays a float and is rejected, as in kubectl.
        Value::Number(number) if !number.is_f64() => Value::String(number.to_string()),
        other => other,
    }
}

fn read(paths: &[PathBuf]) -> Result<Vec<(PathBuf, Kubeconfig)>, TargetError> {
    let read = paths.iter().map(|path| {
        secrets::note_file("the kubeconfig of this run", path);
        let unreadable = |source| TargetError::Read {
            origin: "kubeconfig".into(),
            path: path.clone(),
            source,
        };
        let text = file::read(path, Kind::CONFIGURATION).map_err(|error| match error.problem {
            Problem::Unreadable(source) => unreadable(source),
            Problem::Folder => unreadable(io::ErrorKind::IsADirectory.into()),
            other => TargetError::Parse {
                path: path.clone(),
                position: None,
                reason: format!("it {other}"),
            },
        })?;
        Ok((path.clone(), parse_of(path, &text)?))
    });
    read.collect()
}

fn names_of(files: &[(PathBuf, Kubeconfig)]) -> String {
    join(files.iter().map(|(path, _)| path))
}

fn join<'p>(paths: impl IntoIterator<Item = &'p PathBuf>) -> String {
    let names = paths.into_iter().map(|path| path.display().to_string());
    names.collect::<Vec<_>>().join(", ")
}
