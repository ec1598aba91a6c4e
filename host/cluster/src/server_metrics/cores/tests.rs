use super::*;

fn periods(all: f64, throttled: f64) -> Periods {
    Periods { all, throttled }
}

#[test]
fn what_the_kernel_writes_is_understood() {
    assert_eq!(
        of_schedstat("4980000000 7090000000 321\n"),
        Some((4.98, 7.09))
    );
    assert_eq!(of_schedstat(""), None);
    let limited = "usage_usec 9\nnr_periods 10\nnr_throttled 4\nthrottled_usec 2500000\n";
    assert_eq!(of_cpu_stat(limited), Some(periods(10.0, 4.0)));
    assert_eq!(of_cpu_stat("usage_usec 9\n"), None);

    let stat = "26196 (a) b (c) S 26155 26155 4811 0 -1 4194304 55953 0 173 0 144 25 0 0 20 0 8 0 1378113 1488076800\n";
    let process = Process::read(stat).unwrap();
    assert_eq!((process.id, &*process.name), (26196, "a) b (c"));
    assert_eq!(process.cpu_seconds, 1.69);
    // `process_start_time_seconds` of the same server, and one second later.
    for (start_time, is_it) in [
        (1_798_112_338.13, true),
        (1_798_112_339.13, true),
        (1_798_112_338.53, false),
        (1_798_112_348.13, false),
    ] {
        assert_eq!(
            process.started(start_time, 1_798_098_557.0),
            is_it,
            "{start_time}"
        );
    }
}

#[test]
fn etcd_is_known_by_its_port() {
    let words = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
    let server = words("kube-apiserver --etcd-servers=https://a:2379,http://[::1]:2381/ --x=y");
    assert_eq!(ports(&server, "etcd-servers"), ["2379", "2381"]);
    assert!(ports(&server, "listen-client-urls").is_empty());
    let etcd = words("etcd --listen-client-urls http://127.0.0.1:2379");
    assert_eq!(ports(&etcd, "listen-client-urls"), ["2379"]);
}

#[test]
fn threads_that_ended_are_no_going_back() {
    let times = |with_core, without_core| CoreTimes {
        with_core,
        without_core,
        limits: Vec::new(),
    };
    let since = times(5.0, 1.0).since(&times(4.0, 3.0));
    assert_eq!(since, times(1.0, 0.0));
    assert_eq!(since.throttled(), None);
}

#[test]
fn each_limit_counts_by_itself() {
    let times = |own, above| CoreTimes {
        limits: vec![own, above],
        ..CoreTimes::default()
    };
    // The parent cgroup was throttled only before the interval.
    let before = times(periods(10.0, 0.0), periods(1000.0, 900.0));
    let after = times(periods(30.0, 5.0), periods(1020.0, 900.0));
    let mut since = after.since(&before);
    assert_eq!(since.throttled(), Some(0.25));
    since.add(&times(periods(20.0, 15.0), periods(20.0, 0.0)));
    assert_eq!(since.throttled(), Some(0.5));
}

#[test]
fn a_server_in_this_process_is_known_by_its_port() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    assert_eq!(is_ours(port), cfg!(target_os = "linux"));
    assert!(!is_ours(1));
}

#[test]
fn addresses_of_others_are_not_here() {
    assert!(is_here([127, 0, 0, 1].into()));
    // Reserved for documentation.
    assert!(!is_here([192, 0, 2, 1].into()));
}
