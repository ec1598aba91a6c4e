//! The relation "one server or three": the totals of a load are the same on one API server, and on three behind either
//! kind of load balancer. The audit logs and `/proc` are the reference.

use kperf_control_plane::{HaControlPlane, Options, Route};
use kperf_tests::{
    ChildProcess, Kperf, kperf,
    report_assertions::{finding, metric, metrics},
};
use serde_json::{Value, json};

use crate::log_tail::LogTail;

const WRITES: usize = 300;
const WATCHERS: usize = 4;
/// With many concurrent writes, a server that lacks CPU time falls behind its watches, and closes them.
const WRITERS: usize = 4;
const OBJECTS: usize = 50;
/// `/proc` rounds the user and the system time of each server to 10 ms.
const CPU_RESOLUTION_SECONDS: f64 = 0.06;
/// Less than one request.
const SHARE_TOLERANCE: f64 = 0.001;

#[test]
#[ignore = "needs a control plane and haproxy"]
fn totals_agree_on_one_server_and_on_three() {
    let single = HaControlPlane::start(Options::api_server(), 1).unwrap();
    Row::new(&single, Route::Direct(0), None).check();
    drop(single);

    let replicated = HaControlPlane::start(Options::api_server(), 3).unwrap();
    for route in [Route::Tcp, Route::Http] {
        for conns in [None, Some("auto")] {
            Row::new(&replicated, route, conns).check();
        }
    }
}

/// One way to run the load.
struct Row<'a> {
    plane: &'a HaControlPlane,
    route: Route,
    conns: Option<&'a str>,
    /// Only this row uses the namespace, so its name also identifies the row.
    namespace: String,
}

impl<'a> Row<'a> {
    fn new(plane: &'a HaControlPlane, route: Route, conns: Option<&'a str>) -> Self {
        let balancer = match route {
            Route::Direct(_) => "direct",
            Route::Tcp => "tcp",
            Route::Http => "http",
        };
        Self {
            plane,
            route,
            conns,
            namespace: format!("{balancer}-{}-conns", conns.unwrap_or("default")),
        }
    }

    fn check(&self) {
        let kperf = kperf!();
        let resource_version = self.create_objects();
        let mut audit = WriteCounter::new(self);
        let cpu_before = self.cpu_seconds();
        let mut process = self.start_load(&kperf, &resource_version);
        let min_cpu = self.cpu_during_writes(&mut process, &mut audit) - CPU_RESOLUTION_SECONDS;
        let output = process.wait();
        let max_cpu = self.cpu_seconds() - cpu_before + CPU_RESOLUTION_SECONDS;
        let report = kperf.json("report.json");
        let context = format!("{}\n{}", self.namespace, output.text());
        // A server that lacks CPU time cannot keep up with the rate, which changes no total.
        let is_late = report["answer"]["outcome"] == "no-answer"
            && finding(&report, "self-check/rate-missed").is_some();
        assert!(output.code == Some(0) || is_late, "{context}");

        let writes = audit.update().to_vec();
        assert_eq!(writes.iter().sum::<usize>(), WRITES, "{context}");
        assert_eq!(report["overall"]["failed"], 0, "{context}");
        let patches = [("verb", "PATCH"), ("resource", "configmaps")];
        assert_eq!(
            metric(&report, "server_requests", &patches),
            Some(WRITES as f64),
            "{context}"
        );
        assert_eq!(finding(&report, "server/fewer-requests"), None, "{context}");
        assert_eq!(watch_events(&report), WRITES * WATCHERS, "{context}");

        assert_eq!(
            metrics(&report, "server_cpu").len(),
            writes.len(),
            "{context}"
        );
        let cpu = metric(&report, "server_total_cpu", &[]).unwrap();
        assert!(
            (min_cpu..=max_cpu).contains(&cpu),
            "{cpu} s is not in {min_cpu}..={max_cpu}: {context}"
        );

        if writes.len() > 1 {
            assert_shares_match(&report, writes.clone(), &context);
            let is_spread = self.route == Route::Http || self.conns.is_some();
            let loaded = writes.iter().filter(|count| **count > 0).count();
            assert_eq!(
                loaded,
                if is_spread { writes.len() } else { 1 },
                "{context}"
            );
        }
    }

    /// Returns the resource version after the last creation.
    fn create_objects(&self) -> Value {
        let admin = self.plane.admin().unwrap();
        let create = |path: &str, name: &str| {
            let response = admin.post(path, &json!({"metadata": {"name": name}}));
            response.unwrap().error_for_status().unwrap().json()
        };
        let mut last = create("/api/v1/namespaces", &self.namespace);
        for index in 0..OBJECTS {
            last = create(
                &format!("/api/v1/namespaces/{}/configmaps", self.namespace),
                &format!("cm-{index}"),
            );
        }
        last["metadata"]["resourceVersion"].take()
    }

    /// The watches start before the first write, so each is due one event per write.
    fn start_load(&self, kperf: &Kperf, resource_version: &Value) -> ChildProcess {
        let patch = json!({
            "version": "v1", "resource": "configmaps", "namespace": self.namespace, "name": "cm", "keySpaceSize": OBJECTS,
            "patchType": "merge", "body": r#"{"data": {"key": "VALUE"}}"#, "placeholder": "VALUE",
        });
        let watch = json!({
            "version": "v1", "resource": "configmaps", "namespace": self.namespace,
            "watchers": WATCHERS, "resourceVersion": resource_version,
        });
        let requests = json!([{"shares": 1, "patch": patch}, {"shares": 1, "plugin": "watch", "config": watch}]);
        let spec = json!({"rate": 60, "total": WRITES + WATCHERS, "client": WRITERS + WATCHERS, "requests": requests});
        kperf.write(
            "load.yaml",
            &json!({"version": 1, "specs": [spec]}).to_string(),
        );
        let kubeconfig = format!(
            "--kubeconfig={}",
            self.plane.kubeconfig(self.route).unwrap().display()
        );
        let mut arguments = vec![
            "run",
            "load.yaml",
            "--yes",
            "--output=json=report.json",
            &kubeconfig,
        ];
        arguments.extend(self.conns.into_iter().flat_map(|conns| ["--conns", conns]));
        kperf.start(&arguments)
    }

    /// The CPU time of a period after the first write and before the last, which every correct measurement includes.
    fn cpu_during_writes(&self, process: &mut ChildProcess, audit: &mut WriteCounter) -> f64 {
        let (mut samples, mut before) = (Vec::new(), 0);
        process.wait_until("all writes are in the audit logs", || {
            let cpu = self.cpu_seconds();
            let after: usize = audit.update().iter().sum();
            if after >= WRITES {
                return Ok(());
            }
            samples.extend((before > 0).then_some(cpu));
            before = after;
            Err(format!("{after} writes"))
        });
        samples
            .last()
            .zip(samples.first())
            .map_or(0.0, |(last, first)| last - first)
    }

    fn cpu_seconds(&self) -> f64 {
        self.plane.cpu_seconds().unwrap()
    }
}

/// Counts the writes of a row in the audit logs.
struct WriteCounter {
    logs: Vec<LogTail>,
    object_path: String,
    counts: Vec<usize>,
}

impl WriteCounter {
    fn new(row: &Row<'_>) -> Self {
        let logs = Vec::from_iter(row.plane.audit_log_paths().map(LogTail::new));
        Self {
            counts: vec![0; logs.len()],
            logs,
            object_path: format!("/namespaces/{}/configmaps/", row.namespace),
        }
    }

    /// Returns the number of writes on each server so far.
    fn update(&mut self) -> &[usize] {
        let is_write =
            |line: &&str| line.contains(&self.object_path) && line.contains(r#""verb":"patch""#);
        for (log, count) in self.logs.iter_mut().zip(&mut self.counts) {
            *count += log.read_new_lines().lines().filter(is_write).count();
        }
        &self.counts
    }
}

fn watch_events(report: &Value) -> usize {
    let series = report["phases"][0]["series"].as_array().unwrap();
    let counts = series
        .iter()
        .filter_map(|series| series["counters"]["watch_events"].as_u64());
    counts.sum::<u64>() as usize
}

/// Compares the shares in ascending order, because a report has no address of a server behind a load balancer.
fn assert_shares_match(report: &Value, mut writes: Vec<usize>, context: &str) {
    let shares = metrics(report, "server_load_share").into_iter();
    let mut shares: Vec<f64> = shares.filter_map(|share| share["value"].as_f64()).collect();
    shares.sort_by(f64::total_cmp);
    writes.sort_unstable();
    assert_eq!(shares.len(), writes.len(), "{context}");
    for (share, count) in shares.iter().zip(&writes) {
        let error = share - *count as f64 / WRITES as f64;
        assert!(
            error.abs() <= SHARE_TOLERANCE,
            "shares {shares:?}, writes {writes:?}: {context}"
        );
    }
}
