//! The launcher loses its connection to the API server while the benchmark continues in the cluster.

use std::{
    io,
    net::{Shutdown, TcpListener, TcpStream},
    sync::{Arc, Mutex},
    thread,
};

use kperf_tests::{eventually, kperf};
use serde_json::Value;

use super::{Launch, ORCHESTRATOR};
use crate::{
    admin,
    processes::{World, with_others},
};

/// A TCP proxy between the launcher and the API server that can simulate an outage.
struct Wire {
    port: u16,
    /// `None` after [`Self::disconnect`].
    open: Arc<Mutex<Option<Vec<TcpStream>>>>,
}

impl Wire {
    fn new(server: String) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let open = Arc::new(Mutex::new(Some(Vec::new())));
        let kept = Arc::clone(&open);
        thread::spawn(move || {
            for near in listener.incoming().map_while(Result::ok) {
                let Ok(far) = TcpStream::connect(&server) else {
                    continue;
                };
                match &mut *kept.lock().unwrap() {
                    Some(open) => open.extend([&near, &far].map(|end| end.try_clone().unwrap())),
                    None => return,
                }
                let (mut near_in, mut far_out) = (near.try_clone().unwrap(), far);
                let (mut far_in, mut near_out) = (far_out.try_clone().unwrap(), near);
                thread::spawn(move || io::copy(&mut near_in, &mut far_out));
                thread::spawn(move || io::copy(&mut far_in, &mut near_out));
            }
        });
        Self { port, open }
    }

    fn cut(&self) {
        for end in self.open.lock().unwrap().take().into_iter().flatten() {
            end.shutdown(Shutdown::Both).ok();
        }
        // One more connection wakes the accept loop, which then exits.
        TcpStream::connect(("127.0.0.1", self.port)).ok();
    }
}

fn wire(world: &World, kubeconfig: &std::path::Path) -> Wire {
    let url = world.plane.url();
    let wire = Wire::new(url.trim_start_matches("https://").to_owned());
    let text = std::fs::read_to_string(&world.launcher).unwrap();
    let here = format!("https://127.0.0.1:{}", wire.port);
    assert!(text.contains(url), "{text}");
    std::fs::write(kubeconfig, text.replace(url, &here)).unwrap();
    wire
}

#[test]
fn results_that_cannot_be_read_are_not_removed() {
    let Some(world) = with_others() else { return };
    let kperf = kperf!();
    let space = "net-outage";
    let kubeconfig = kperf.path("proxy.kubeconfig");
    let wire = wire(&world, &kubeconfig);
    let mut launch = Launch::iperf3(&world, kperf, space);
    for word in &mut launch.words {
        if *word == world.launcher {
            *word = kubeconfig.to_str().unwrap().to_owned();
        }
    }
    let mut launcher = launch.start();
    world.until_said(&mut launcher, space, "[1/6]");
    wire.cut();
    launcher.interrupt();
    let stderr = launcher.end().expect(7).stderr;
    let namespace = world.get(&format!("/api/v1/namespaces/{space}"));
    let run = namespace["metadata"]["labels"]["kperf-host.io/run"].as_str();
    let run = run.unwrap();
    for part in [
        "nothing was deleted",
        space,
        &format!("cleanup --run {run}"),
        "kubectl -n net-outage get configmap kperf-net.report-0$i",
    ] {
        assert!(stderr.contains(part), "{part}: {stderr}");
    }
    // The orchestrator received no stop request, so it finishes and publishes its results.
    eventually("the orchestrator publishes its results", || {
        let log = world.log(space, ORCHESTRATOR);
        log.contains("published the results to")
            .then_some(())
            .ok_or(log)
    });
    let path = format!("/api/v1/namespaces/{space}/configmaps/kperf-net.report-0");
    eventually("results", || {
        let index = world.get(&path);
        let mail = index["data"]["mail"].as_str().unwrap_or("{}");
        let mail: Value = serde_json::from_str(mail).unwrap();
        let is_there = mail["state"] == "done" && mail["parts"] == 1;
        is_there.then_some(()).ok_or(index.to_string())
    });
    assert!(!world.log(space, ORCHESTRATOR).contains("stopped"));
    let admin = admin(&world.plane);
    let words = ["cleanup", "--run", run, "--kubeconfig", &admin];
    let _ = launch.kperf.run(&words).expect(0);
    world.assert_gone(&launch.kperf, space);
}
