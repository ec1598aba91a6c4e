//! An API server that serves scripted list and watch responses in order, over plain HTTP/1.1.

use std::{
    collections::VecDeque,
    net::SocketAddr,
    ops::Deref,
    sync::{Arc, Mutex},
    thread,
};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::{mpsc, oneshot},
};

use super::fixtures::page;

pub(crate) enum StreamItem {
    Bytes(Vec<u8>),
    /// Drops the connection.
    Disconnect,
}

pub(crate) enum Reply {
    Complete(u16, String),
    /// A streamed watch response, which ends normally when the sender is dropped.
    Stream(mpsc::UnboundedReceiver<StreamItem>),
    /// Never responds.
    Hang,
}

#[derive(Clone)]
pub(crate) struct WatchFeed(mpsc::UnboundedSender<StreamItem>);

impl WatchFeed {
    pub(crate) fn send(&self, text: impl Into<Vec<u8>>) {
        self.0.send(StreamItem::Bytes(text.into())).unwrap();
    }

    pub(crate) fn disconnect(self) {
        self.0.send(StreamItem::Disconnect).unwrap();
    }
}

/// A handle for scripting responses, before the server starts or while it runs.
#[derive(Clone, Default)]
pub(crate) struct ScriptHandle(Arc<Mutex<Script>>);

#[derive(Default)]
struct Script {
    lists: VecDeque<Reply>,
    watches: VecDeque<Reply>,
    current_version: Option<u32>,
    requests: Vec<String>,
}

pub(crate) struct ScriptedServer {
    pub(crate) address: SocketAddr,
    script: ScriptHandle,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<thread::JoinHandle<()>>,
}

impl ScriptedServer {
    pub(crate) fn start() -> Self {
        Self::start_at("127.0.0.1:0".parse().unwrap(), ScriptHandle::default())
    }

    pub(crate) fn start_at(bind_address: SocketAddr, script: ScriptHandle) -> Self {
        let (stop, stopped) = oneshot::channel::<()>();
        let (ready, address) = std::sync::mpsc::channel();
        let shared = Arc::clone(&script.0);
        let thread = thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .unwrap();
            runtime.block_on(async {
                let listener = TcpListener::bind(bind_address).await.unwrap();
                ready.send(listener.local_addr().unwrap()).unwrap();
                let accept = async {
                    loop {
                        let (stream, _) = listener.accept().await.unwrap();
                        stream.set_nodelay(true).unwrap();
                        tokio::spawn(serve(stream, Arc::clone(&shared)));
                    }
                };
                tokio::select! {
                    () = accept => {}
                    _ = stopped => {}
                }
            });
        });
        Self {
            address: address.recv().unwrap(),
            script,
            stop: Some(stop),
            thread: Some(thread),
        }
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}", self.address)
    }
}

impl Deref for ScriptedServer {
    type Target = ScriptHandle;

    fn deref(&self) -> &ScriptHandle {
        &self.script
    }
}

impl ScriptHandle {
    /// Queues a list response. Lists beyond the script get a 500.
    pub(crate) fn list(&self, code: u16, body: impl Into<String>) -> &Self {
        let reply = Reply::Complete(code, body.into());
        self.0.lock().unwrap().lists.push_back(reply);
        self
    }

    /// Sets the resource version for requests that fetch the current version. If it is not set, they get a 500.
    pub(crate) fn set_current_version(&self, version: u32) -> &Self {
        self.0.lock().unwrap().current_version = Some(version);
        self
    }

    pub(crate) fn hang_list(&self) -> &Self {
        self.0.lock().unwrap().lists.push_back(Reply::Hang);
        self
    }

    pub(crate) fn reject_watch(&self, code: u16, body: impl Into<String>) -> &Self {
        let reply = Reply::Complete(code, body.into());
        self.0.lock().unwrap().watches.push_back(reply);
        self
    }

    /// Queues a watch whose events the test sends. Watches beyond the script stay open and send nothing.
    pub(crate) fn watch(&self) -> WatchFeed {
        let (feed, items) = mpsc::unbounded_channel();
        let reply = Reply::Stream(items);
        self.0.lock().unwrap().watches.push_back(reply);
        WatchFeed(feed)
    }

    /// Returns the path and query of all requests so far, except those for the current resource version.
    pub(crate) fn requests(&self) -> Vec<String> {
        self.0.lock().unwrap().requests.clone()
    }

    /// Returns the starting resource version of each watch request.
    pub(crate) fn watch_start_versions(&self) -> Vec<String> {
        let version = |request: &String| {
            let (_, rest) = request.split_once("resourceVersion=")?;
            Some(rest.split('&').next().unwrap().to_owned())
        };
        self.requests().iter().filter_map(version).collect()
    }
}

impl Drop for ScriptedServer {
    fn drop(&mut self) {
        self.stop.take();
        self.thread.take().unwrap().join().unwrap();
    }
}

async fn serve(mut stream: TcpStream, script: Arc<Mutex<Script>>) {
    let mut head = Vec::new();
    loop {
        while !head.ends_with(b"\r\n\r\n") {
            let Ok(byte) = stream.read_u8().await else {
                return;
            };
            head.push(byte);
        }
        let text = String::from_utf8(std::mem::take(&mut head)).unwrap();
        assert!(text.to_lowercase().contains("accept: application/json"));
        let target = text.split(' ').nth(1).unwrap().to_owned();
        let reply = {
            let mut script = script.lock().unwrap();
            if !target.ends_with("?limit=1") {
                script.requests.push(target.clone());
            }
            if target.ends_with("?limit=1") {
                match script.current_version {
                    Some(version) => Reply::Complete(200, page(&[], version, "")),
                    None => Reply::Complete(500, "no current resource version was scripted".into()),
                }
            } else if target.contains("watch=true") {
                script.watches.pop_front().unwrap_or_else(|| {
                    // The sender is leaked, so that the watch never ends.
                    let (feed, items) = mpsc::unbounded_channel();
                    std::mem::forget(feed);
                    Reply::Stream(items)
                })
            } else {
                let unscripted = || Reply::Complete(500, "beyond the script".into());
                script.lists.pop_front().unwrap_or_else(unscripted)
            }
        };
        match reply {
            Reply::Hang => std::future::pending().await,
            Reply::Complete(code, body) => {
                let length = body.len();
                let response = format!(
                    "HTTP/1.1 {code} X\r\ncontent-type: application/json\r\ncontent-length: {length}\r\n\r\n{body}"
                );
                if stream.write_all(response.as_bytes()).await.is_err() {
                    return;
                }
            }
            Reply::Stream(mut items) => {
                let head = b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n";
                if stream.write_all(head).await.is_err() {
                    return;
                }
                while let Some(item) = items.recv().await {
                    match item {
                        StreamItem::Disconnect => return,
                        StreamItem::Bytes(bytes) if bytes.is_empty() => {}
                        StreamItem::Bytes(bytes) => {
                            let mut chunk = format!("{:x}\r\n", bytes.len()).into_bytes();
                            chunk.extend_from_slice(&bytes);
                            chunk.extend_from_slice(b"\r\n");
                            if stream.write_all(&chunk).await.is_err() {
                                return;
                            }
                        }
                    }
                }
                if stream.write_all(b"0\r\n\r\n").await.is_err() {
                    return;
                }
            }
        }
    }
}
