//! HAProxy in front of the API servers, with one port that balances connections and one that balances requests.

use std::{
    env,
    net::{Ipv4Addr, TcpStream},
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::Context as _;
use kperf_launcher::{Port, Process, write_private};

use crate::local_supervisor::LocalControlPlane;

const PROGRAM: &str = "haproxy";
const CONFIG_FILE: &str = "haproxy.cfg";
/// A certificate of the API servers' CA, followed by its key.
const IDENTITY_FILE: &str = "haproxy.pem";

/// HAProxy has no idle timeout here, so a client must detect a dead connection itself.
const DEFAULTS: &str = "\
global
  maxconn 2000
  nbthread 1
  noreuseport
defaults
  balance roundrobin
  option redispatch 1
  timeout connect 2s
  timeout check 3s
  timeout client 1d
  timeout server 1d
";

/// HAProxy's process. It is killed on drop.
pub(crate) struct LoadBalancer {
    _process: Process,
    pub(crate) tcp_port: Port,
    pub(crate) http_port: Port,
}

impl LoadBalancer {
    /// Starts HAProxy for the API servers on the ports `backends`, and waits until it listens.
    pub(crate) fn start(plane: &LocalControlPlane, backends: &[u16]) -> anyhow::Result<Self> {
        let (launched, directory) = (&plane.launched, plane.launched.directory());
        let (tcp_port, http_port) = (Port::reserve()?, Port::reserve()?);
        let identity = launched.ca().issue_server()?;
        let identity = identity.certificate_pem + &identity.key_pem;
        write_private(&directory.join(IDENTITY_FILE), &identity)?;
        let config = config(&plane.ca_file(), &tcp_port, &http_port, backends);
        write_private(&directory.join(CONFIG_FILE), &config)?;

        let mut command = Command::new(find_program()?);
        command
            .args(["-db", "-f", CONFIG_FILE])
            .current_dir(directory);
        let log = launched.log_directory().join("haproxy.log");
        let mut process = Process::start(PROGRAM, &mut command, &log, launched.group())?;
        launched.wait(PROGRAM, &|| false, || {
            if process.exit_status().is_none() {
                // HAProxy binds this port last.
                TcpStream::connect((Ipv4Addr::LOCALHOST, http_port.number()))?;
            }
            Ok(())
        })?;
        process
            .ensure_running()
            .with_context(|| process.log_tail())?;
        Ok(Self {
            _process: process,
            tcp_port,
            http_port,
        })
    }
}

/// Debian installs HAProxy in a directory that only root has in `PATH`.
fn find_program() -> anyhow::Result<PathBuf> {
    env::split_paths(&env::var_os("PATH").unwrap_or_default())
        .chain(["/usr/sbin".into()])
        .map(|directory| directory.join(PROGRAM))
        .find(|path| path.is_file())
        .context("`haproxy` is not installed; it is in the Debian package haproxy")
}

/// A server that fails two health checks gets no new connections or requests. Its open connections stay.
///
/// The requests of the peer program `openloop` have their own rotation. In a shared rotation, the order of two loads'
/// requests would decide which load gets more of a hung server.
fn config(ca_file: &Path, tcp_port: &Port, http_port: &Port, backends: &[u16]) -> String {
    let (tcp_port, http_port) = (tcp_port.number(), http_port.number());
    let (mut tcp_servers, mut http_servers) = (String::new(), String::new());
    for port in backends {
        let server = format!(
            "  server api-{port} 127.0.0.1:{port} ca-file {}",
            ca_file.display()
        );
        tcp_servers +=
            &format!("{server} check check-ssl check-alpn http/1.1 inter 2s fall 2 rise 1\n");
        http_servers += &format!("{server} ssl alpn http/1.1 track connections/api-{port}\n");
    }
    format!(
        "{DEFAULTS}\
listen connections
  mode tcp
  bind 127.0.0.1:{tcp_port}
  option httpchk GET /readyz
{tcp_servers}\
listen requests
  mode http
  bind 127.0.0.1:{http_port} ssl crt {IDENTITY_FILE} alpn h2,http/1.1
  http-reuse always
  option http-no-delay
  use_backend peer-requests if {{ hdr_beg(user-agent) openloop }}
{http_servers}\
backend peer-requests
  mode http
  http-reuse always
  option http-no-delay
{http_servers}"
    )
}
