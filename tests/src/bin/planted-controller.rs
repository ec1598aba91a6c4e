//! A controller with a known start-up delay and speed, for the tests of restarts. One worker sets `data.ready` in each ConfigMap.
//!
//! Its arguments are the namespace, the port of its metrics, and three times in milliseconds: the delay before it watches, and the
//! length of a reconcile after its first start and after a restart. It appends its starts, scrapes and reconciles to the
//! file `events`.

use std::{
    env,
    fs::File,
    io::{BufRead as _, BufReader, Write as _},
    net::{Ipv4Addr, TcpListener, TcpStream},
    path::Path,
    sync::{Mutex, mpsc},
    thread,
    time::{Duration, UNIX_EPOCH},
};

use anyhow::{Context as _, bail};
use kperf_control_plane::Client;
use serde_json::{Value, json};

#[derive(Clone, Copy, Default)]
struct Queue {
    adds: u64,
    started: u64,
    finished: u64,
}

fn main() -> anyhow::Result<()> {
    let arguments = Vec::from_iter(env::args().skip(1));
    let [namespace, port, delay, first, restarted] = &arguments[..] else {
        bail!("expected five arguments");
    };
    let millis = |text: &str| text.parse().map(Duration::from_millis);
    let work = millis(if Path::new("events").exists() {
        restarted
    } else {
        first
    })?;
    record("start")?;
    let client = Client::from_kubeconfig(Path::new(&env::var("KUBECONFIG")?))?;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port.parse()?))?;
    let path = format!("/api/v1/namespaces/{namespace}/configmaps");
    let (queue, (sender, names)) = (Mutex::new(Queue::default()), mpsc::channel::<String>());
    let update = |change: &dyn Fn(&mut Queue)| {
        let mut queue = queue
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner);
        change(&mut queue);
        *queue
    };
    thread::scope(|scope| {
        scope.spawn(|| {
            for stream in listener.incoming().flatten() {
                serve_metrics(&stream, || update(&|_| {})).ok();
            }
        });
        scope.spawn(|| {
            for name in names {
                update(&|queue| queue.started += 1);
                thread::sleep(work);
                let patch = json!({"data": {"ready": "yes"}});
                client.merge_patch(&format!("{path}/{name}"), &patch).ok();
                record("reconcile").ok();
                update(&|queue| queue.finished += 1);
            }
        });
        thread::sleep(millis(delay)?);
        // The objects are counted together, because a scrape between two of them could find the queue drained.
        let enqueue = |objects: &[Value]| {
            let unready = objects.iter().filter(|object| object["data"].is_null());
            let names =
                Vec::from_iter(unready.filter_map(|object| object["metadata"]["name"].as_str()));
            update(&|queue| queue.adds += names.len() as u64);
            names
                .iter()
                .try_for_each(|name| sender.send((*name).to_owned()))
        };
        let list = client.get(&path)?.json();
        enqueue(list["items"].as_array().context("no items")?)?;
        let version = list["metadata"]["resourceVersion"]
            .as_str()
            .context("no resource version")?;
        let watch = client.open(
            "GET",
            &format!("{path}?watch=true&resourceVersion={version}"),
            &[],
            None,
            Duration::from_secs(600),
        )?;
        for line in BufReader::new(watch.body).lines() {
            let mut event: Value = serde_json::from_str(&line?)?;
            if event["type"] == "ADDED" {
                enqueue(&[event["object"].take()])?;
            }
        }
        Ok(())
    })
}

/// Appends a line with the Unix time and the event.
fn record(event: &str) -> anyhow::Result<()> {
    let line = format!("{} {event}\n", UNIX_EPOCH.elapsed()?.as_secs_f64());
    let mut file = File::options().create(true).append(true).open("events")?;
    Ok(file.write_all(line.as_bytes())?)
}

fn serve_metrics(mut stream: &TcpStream, queue: impl FnOnce() -> Queue) -> anyhow::Result<()> {
    for line in BufReader::new(stream).lines() {
        if line?.is_empty() {
            break;
        }
    }
    record("scrape")?;
    let Queue {
        adds,
        started,
        finished,
    } = queue();
    let body = format!(
        "workqueue_depth{{name=\"maps\"}} {}\nworkqueue_adds_total{{name=\"maps\"}} {adds}\n\
         workqueue_work_duration_seconds_count{{name=\"maps\"}} {finished}\n\
         controller_runtime_reconcile_total{{controller=\"maps\"}} {finished}\n",
        adds - started
    );
    let length = body.len();
    let response =
        format!("HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}");
    Ok(stream.write_all(response.as_bytes())?)
}
