use super::*;
use crate::server_metrics::counters::RequestStats;

/// Parses metrics text into a sample.
pub(crate) fn sample(instance: &str, text: &str) -> InstanceSample {
    let mut sample = InstanceSample::new(instance.to_owned(), Instant::now(), None);
    let mut parser = prometheus_text::Parser::default();
    parser
        .feed(text.as_bytes(), &mut is_collected, &mut |line| {
            sample.record(line)
        })
        .unwrap();
    sample
}

const APISERVER_METRICS: &str = r#"
apiserver_request_total{code="200",component="apiserver",dry_run="",group="",resource="pods",scope="namespace",subresource="",verb="LIST",version="v1"} 4
apiserver_request_total{code="200",component="apiserver",dry_run="",group="",resource="pods",scope="cluster",subresource="",verb="LIST",version="v1"} 2
apiserver_request_total{code="404",component="apiserver",dry_run="",group="apps",resource="deployments",scope="resource",subresource="scale",verb="GET",version="v1"} 1
apiserver_request_total{code="200",component="apiserver",dry_run="",group="",resource="",scope="",subresource="/metrics",verb="GET",version=""} 9
apiserver_request_total{code="200",component="apiserver",dry_run="",group="",resource="pods",scope="cluster",subresource="",verb="WATCH",version="v1"} 3
apiserver_request_total{code="200",component="apiserver",dry_run="",group="",resource="pods",scope="resource",subresource="log",verb="CONNECT",version="v1"} 5
apiserver_request_duration_seconds_bucket{component="apiserver",dry_run="",group="",resource="pods",scope="cluster",subresource="",verb="LIST",version="v1",le="0.05"} 5
apiserver_request_duration_seconds_bucket{component="apiserver",dry_run="",group="",resource="pods",scope="cluster",subresource="",verb="LIST",version="v1",le="+Inf"} 6
apiserver_request_duration_seconds_sum{component="apiserver",dry_run="",group="",resource="pods",scope="cluster",subresource="",verb="LIST",version="v1"} 0.3
apiserver_flowcontrol_rejected_requests_total{flow_schema="global-default",priority_level="global-default",reason="queue-full"} 7
apiserver_flowcontrol_request_wait_duration_seconds_bucket{execute="true",flow_schema="a",priority_level="workload-low",le="+Inf"} 8
apiserver_flowcontrol_current_limit_seats{priority_level="workload-low"} 49
apiserver_flowcontrol_priority_level_seat_utilization_bucket{phase="executing",priority_level="workload-low",le="+Inf"} 4e+09
apiserver_flowcontrol_priority_level_seat_utilization_sum{phase="executing",priority_level="workload-low"} 1e+09
apiserver_admission_webhook_admission_duration_seconds_bucket{name="slow.example",operation="CREATE",rejected="false",type="validating",le="+Inf"} 3
apiserver_admission_webhook_admission_duration_seconds_bucket{name="slow.example",operation="CREATE",rejected="true",type="validating",le="+Inf"} 1
apiserver_admission_webhook_admission_duration_seconds_sum{name="slow.example",operation="CREATE",rejected="false",type="validating"} 2
apiserver_watch_cache_initializations_total{resource="leases.coordination.k8s.io"} 1
apiserver_watch_cache_initializations_total{group="apps",resource="deployments"} 2
apiserver_terminated_watchers_total{resource="pods"} 3
apiserver_storage_objects{resource="pods"} 1000
apiserver_storage_objects{resource="events"} -1
apiserver_resource_objects{group="",resource="pods"} 1000
apiserver_resource_objects{group="apps",resource="deployments"} 5
apiserver_storage_size_bytes{storage_cluster_id="etcd-0"} 2e+07
apiserver_storage_size_bytes{storage_cluster_id="etcd-1"} 1e+07
etcd_request_duration_seconds_bucket{operation="get",type="*core.Pod",le="+Inf"} 10
etcd_request_duration_seconds_bucket{group="apps",operation="list",resource="deployments",le="+Inf"} 11
apiserver_current_inflight_requests{request_kind="readOnly"} 2
go_sched_gomaxprocs_threads 8
go_sched_latencies_seconds_bucket{le="0.010485759999999998"} 90
go_sched_latencies_seconds_bucket{le="0.11744051199999998"} 100
go_sched_latencies_seconds_bucket{le="+Inf"} 100
go_sched_latencies_seconds_sum 0.5
process_cpu_seconds_total 12.5
process_resident_memory_bytes 2.5e+08
process_start_time_seconds 1.70000000012e+09
"#;

#[test]
fn parses_request_apf_etcd_and_process_metrics() {
    let sample = sample("a", APISERVER_METRICS);
    assert_eq!(sample.cores(), Some(8));
    assert_eq!(sample.resident_bytes, Some(250_000_000.0));
    assert_eq!(sample.counters.cpu_seconds, Some(12.5));
    assert_eq!(sample.counters.scheduler_latency.mean(), Some(0.005));
    assert_eq!(sample.inflight["readOnly"], 2.0);
    let requests = &sample.counters.requests;
    assert_eq!(requests.len(), 5);
    let log = requests.iter().find(|(key, _)| key.subresource == "log");
    assert_eq!(log.unwrap().0.verb, "GET");
    assert!(RequestStats::default().count().is_sign_positive());
    let list = requests.iter().find(|(key, _)| key.verb == "LIST").unwrap();
    assert_eq!(
        (list.0.qualified_resource().as_str(), list.1.count()),
        ("pods", 6.0)
    );
    assert_eq!(list.1.merged_latency().mean(), Some(0.3 / 6.0));
    let get = requests
        .iter()
        .find(|(key, _)| key.group == "apps")
        .unwrap();
    assert_eq!(get.0.qualified_resource(), "deployments.apps/scale");
    assert_eq!(sample.counters.completed_requests(), 12.0);
    let rejected: Vec<_> = sample.counters.rejected.iter().collect();
    assert_eq!(
        (rejected[0].0.reason.as_str(), *rejected[0].1),
        ("queue-full", 7.0)
    );
    let waits: Vec<_> = sample.counters.waits.iter().collect();
    assert!(waits[0].0.executed && waits[0].1.count() == 8.0);
    let kinds: Vec<_> = sample.counters.etcd.keys().map(|key| &key.kind).collect();
    assert_eq!(kinds, ["core.Pod", "deployments.apps"]);
}

#[test]
fn parses_seat_webhook_cache_and_storage_metrics() {
    let Gauges {
        seats,
        objects,
        storage_bytes,
        ..
    } = sample("a", APISERVER_METRICS).gauges;
    assert_eq!(seats["workload-low"], 49.0);
    let objects: Vec<_> = objects
        .iter()
        .map(|(kind, count)| (&**kind, *count))
        .collect();
    assert_eq!(objects, [("deployments.apps", 5.0), ("pods", 1000.0)]);
    assert_eq!(storage_bytes, Some(20_000_000.0));
    let counters = sample("a", APISERVER_METRICS).counters;
    assert_eq!(counters.seats_used["workload-low"].mean(), Some(0.25));
    let webhooks: Vec<_> = counters.webhooks.iter().collect();
    assert_eq!(webhooks[0].0.webhook, "slow.example");
    assert_eq!((webhooks.len(), webhooks[0].1.mean()), (1, Some(0.5)));
    let caches: Vec<_> = counters.cache_initializations.keys().collect();
    assert_eq!(caches, ["deployments.apps", "leases.coordination.k8s.io"]);
    assert_eq!(counters.terminated_watchers["pods"], 3.0);
}

#[test]
fn detects_counter_reset() {
    let before = sample("a", APISERVER_METRICS).counters;
    let later = APISERVER_METRICS
        .replace(
            "process_cpu_seconds_total 12.5",
            "process_cpu_seconds_total 14",
        )
        .replace("version=\"v1\"} 4\n", "version=\"v1\"} 10\n");
    let after = sample("a", &later).counters;
    let (delta, restarted) = after.since(&before);
    assert!(!restarted);
    assert_eq!(delta.cpu_seconds, Some(1.5));
    assert_eq!(delta.completed_requests(), 6.0);

    let (delta, restarted) = before.since(&after);
    assert!(restarted);
    assert_eq!(delta, before);
    // A server that has restarted and has not served any request yet.
    assert!(Counters::default().since(&before).1);
}

#[test]
fn truncates_scrape_with_too_many_time_series() {
    let mut sample = InstanceSample::new("a".to_owned(), Instant::now(), None);
    for number in 0..=MAX_SERIES {
        let line = format!("apiserver_request_total{{resource=\"r{number}\"}} 1\n");
        prometheus_text::Parser::default()
            .feed(line.as_bytes(), &mut is_collected, &mut |line| {
                sample.record(line)
            })
            .unwrap();
    }
    assert!(sample.truncated);
    assert_eq!(sample.counters.requests.len(), MAX_SERIES);
}

#[test]
fn restores_shifted_start_time_but_keeps_replicas_distinct() {
    let process = |start: f64, cpu: u32| {
        sample(
            "a",
            &format!("process_start_time_seconds {start}\nprocess_cpu_seconds_total {cpu}\n"),
        )
    };
    let counters = process(0.0, 50).counters;
    for (known, start, cpu, expected) in [
        (&[10.37][..], 11.37, 51, 10.37),
        (&[10.37], 9.37, 51, 10.37),
        (&[10.37], 10.38, 51, 10.38),
        (&[10.37], 11.37, 49, 11.37),
        (&[10.37, 11.37], 11.37, 51, 11.37),
    ] {
        let mut next = process(start, cpu);
        next.restore_start_time(known.iter().map(|start| (*start, &counters)));
        assert_eq!(next.start_time, Some(expected));
    }
}
