//! The server that all clients run against: a single nginx process on core 0 that serves a small and a large body.

use std::{
    fs,
    net::TcpListener,
    path::{Path, PathBuf},
    process::{Child, Stdio},
    time::{Duration, Instant, SystemTime},
};

use anyhow::{Context as _, bail};

use crate::process_measurement::{is_on_path, pinned};

/// An nginx server on core 0, which is killed on drop.
pub(crate) struct Server {
    child: Child,
    pub(crate) dir: tempfile::TempDir,
    port: u16,
}

impl Drop for Server {
    fn drop(&mut self) {
        self.child.kill().ok();
        self.child.wait().ok();
    }
}

impl Server {
    pub(crate) fn start() -> anyhow::Result<Self> {
        let dir = tempfile::tempdir()?;
        let port = TcpListener::bind("127.0.0.1:0")?.local_addr()?.port();
        if !is_on_path("nginx") {
            bail!("nginx is not installed; install the package nginx-light");
        }
        let command = Self::configure_nginx(dir.path(), port)?;
        let child = pinned(0, command)
            .stdout(Stdio::null())
            .stderr(Stdio::inherit())
            .spawn()
            .context("cannot start the server")?;
        let server = Self { child, dir, port };
        let deadline = Instant::now() + Duration::from_secs(10);
        while std::net::TcpStream::connect(("127.0.0.1", port)).is_err() {
            if Instant::now() > deadline {
                bail!("timed out waiting for nginx to listen");
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        Ok(server)
    }

    fn configure_nginx(dir: &Path, port: u16) -> anyhow::Result<Vec<String>> {
        let key = rcgen::generate_simple_self_signed(vec![
            "localhost".to_owned(),
            "127.0.0.1".to_owned(),
        ])?;
        fs::write(dir.join("cert.pem"), key.cert.pem())?;
        fs::write(dir.join("key.pem"), key.signing_key.serialize_pem())?;
        let root = dir.join("root");
        let objects = root.join("api/v1/namespaces/bench/configmaps");
        fs::create_dir_all(&objects)?;
        let small = r#"{"kind":"ConfigMap","apiVersion":"v1","metadata":{"name":"small"},"data":{"k":"v"}}"#;
        fs::write(objects.join("small"), small)?;
        fs::write(objects.join("logged"), small)?;
        fs::write(objects.join("large"), vec![b'x'; 64 * 1024])?;
        let d = dir.display();
        fs::write(
            dir.join("nginx.conf"),
            format!(
                "daemon off;\nmaster_process off;\nworker_processes 1;\npid {d}/pid;\nerror_log stderr error;\nevents {{ worker_connections 4096; }}\n\
                 http {{\n  access_log off;\n  log_not_found off;\n  client_body_temp_path {d};\n  proxy_temp_path {d};\n  fastcgi_temp_path {d};\n  \
                 uwsgi_temp_path {d};\n  scgi_temp_path {d};\n  keepalive_requests 100000000;\n  http2_max_concurrent_streams 256;\n  \
                 open_file_cache max=16;\n  default_type application/json;\n  log_format arrival $msec;\n  \
                 server {{\n    listen 127.0.0.1:{port} ssl http2;\n    ssl_certificate {d}/cert.pem;\n    \
                 ssl_certificate_key {d}/key.pem;\n    ssl_protocols TLSv1.2 TLSv1.3;\n    root {d}/root;\n    \
                 location = /api/v1/namespaces/bench/configmaps/logged {{ access_log {d}/arrivals.log arrival; }}\n    \
                 rewrite \"^(.*/small)-[0-9]+$\" $1 break;\n  }}\n}}\n"
            ),
        )?;
        Ok(vec![
            "nginx".to_owned(),
            "-c".to_owned(),
            format!("{d}/nginx.conf"),
            "-p".to_owned(),
            d.to_string(),
            "-g".to_owned(),
            "user root;".to_owned(),
        ])
    }

    /// The server's self-signed certificate, in PEM format.
    pub(crate) fn certificate_path(&self) -> PathBuf {
        self.dir.path().join("cert.pem")
    }

    /// Returns when the server received the first request for the object `logged` since the previous call.
    pub(crate) fn take_first_arrival(&self) -> anyhow::Result<SystemTime> {
        let path = self.dir.path().join("arrivals.log");
        let log = fs::read_to_string(&path)?;
        fs::write(&path, "")?;
        let seconds = log.lines().next().context("nginx logged no request")?;
        Ok(SystemTime::UNIX_EPOCH + Duration::from_secs_f64(seconds.parse()?))
    }

    pub(crate) fn url(&self) -> String {
        format!("https://127.0.0.1:{}", self.port)
    }

    pub(crate) fn object_url(&self, object: &str) -> String {
        format!("{}/api/v1/namespaces/bench/configmaps/{object}", self.url())
    }

    /// Returns the kperf-host command line that requests one of the server's objects.
    pub(crate) fn kperf_command(
        &self,
        binary: &Path,
        object: &str,
        extra_args: &[&str],
    ) -> Vec<String> {
        let mut arguments = vec![
            binary.display().to_string(),
            "run".to_owned(),
            "--plain".to_owned(),
            "--plugin=quorum_get".to_owned(),
            "--set=version=v1".to_owned(),
            "--set=resource=configmaps".to_owned(),
            "--set=namespace=bench".to_owned(),
            format!("--set=name={object}"),
            format!("--server={}", self.url()),
            "--insecure-skip-tls-verify".to_owned(),
        ];
        arguments.extend(extra_args.iter().map(|arg| (*arg).to_owned()));
        arguments
    }
}
