use super::*;

fn periods(total: f64, throttled: f64) -> CfsPeriods {
    CfsPeriods { total, throttled }
}

#[test]
fn parses_proc_and_cgroup_statistics() {
    assert_eq!(
        parse_schedstat("4980000000 7090000000 321\n"),
        Some((4.98, 7.09))
    );
    assert_eq!(parse_schedstat(""), None);
    let limited = "usage_usec 9\nnr_periods 10\nnr_throttled 4\nthrottled_usec 2500000\n";
    assert_eq!(parse_cpu_stat(limited), Some(periods(10.0, 4.0)));
    assert_eq!(parse_cpu_stat("usage_usec 9\n"), None);

    let stat = "26196 (a) b (c) S 26155 26155 4811 0 -1 4194304 55953 0 173 0 144 25 0 0 20 0 8 0 1378113 1488076800\n";
    let process = Process::parse(stat).unwrap();
    assert_eq!((process.id, &*process.name), (26196, "a) b (c"));
    assert_eq!(process.cpu_seconds, 1.69);
    // `process_start_time_seconds` of the same server, and one second later.
    for (start_time, expected) in [
        (1_798_112_338.13, true),
        (1_798_112_339.13, true),
        (1_798_112_338.53, false),
        (1_798_112_348.13, false),
    ] {
        assert_eq!(
            process.started_at(start_time, 1_798_098_557.0),
            expected,
            "{start_time}"
        );
    }
}

#[test]
fn extracts_etcd_ports_from_command_line() {
    let args = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
    let server = args("kube-apiserver --etcd-servers=https://a:2379,http://[::1]:2381/ --x=y");
    assert_eq!(flag_ports(&server, "etcd-servers"), ["2379", "2381"]);
    assert!(flag_ports(&server, "listen-client-urls").is_empty());
    let etcd = args("etcd --listen-client-urls http://127.0.0.1:2379");
    assert_eq!(flag_ports(&etcd, "listen-client-urls"), ["2379"]);
}

#[test]
fn cpu_time_delta_is_not_negative_after_threads_exit() {
    let times = |running, waiting| CpuTimes {
        running,
        waiting,
        ..CpuTimes::default()
    };
    let delta = times(5.0, 1.0).since(&times(4.0, 3.0));
    assert_eq!(delta, times(1.0, 0.0));
    assert_eq!(delta.throttled_ratio(), None);
}

#[test]
fn computes_throttled_ratio_per_cgroup() {
    let times = |own, parent| CpuTimes {
        cgroups: vec![own, parent],
        ..CpuTimes::default()
    };
    // The parent cgroup was throttled only before the interval.
    let before = times(periods(10.0, 0.0), periods(1000.0, 900.0));
    let after = times(periods(30.0, 5.0), periods(1020.0, 900.0));
    let mut delta = after.since(&before);
    assert_eq!(delta.throttled_ratio(), Some(0.25));
    delta.add(&times(periods(20.0, 15.0), periods(20.0, 0.0)));
    assert_eq!(delta.throttled_ratio(), Some(0.5));
}

#[test]
fn sum_is_direct_only_if_every_part_is() {
    let times = |running, is_direct| CpuTimes {
        running,
        is_direct,
        ..CpuTimes::default()
    };
    let mut sum = CpuTimes::default();
    sum.add(&times(3.0, true).since(&times(1.0, true)));
    assert_eq!(sum, times(2.0, true));
    sum.add(&times(1.0, false));
    sum.add(&times(1.0, true));
    assert_eq!(sum, times(4.0, false));
}

#[cfg(target_os = "linux")]
#[test]
fn finds_listening_socket_of_process() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let listens_on = listening_sockets::listens_on;
    assert!(listens_on(std::process::id(), address));
    assert!(!listens_on(std::os::unix::process::parent_id(), address));
    let other_ip = SocketAddr::from(([127, 0, 0, 2], address.port()));
    assert!(!listens_on(std::process::id(), other_ip));
}

#[test]
fn detects_in_process_server_by_port() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    assert_eq!(is_own_port(port), cfg!(target_os = "linux"));
    assert!(!is_own_port(1));
}

#[test]
fn distinguishes_local_from_remote_addresses() {
    assert!(is_local_address([127, 0, 0, 1].into()));
    // Reserved for documentation.
    assert!(!is_local_address([192, 0, 2, 1].into()));
}

#[test]
fn finds_the_cgroup_of_a_container_at_the_mount_point() {
    let root = tempfile::tempdir().unwrap();
    let groups = "4:cpu,cpuacct:/docker/not-on-this-machine\n";
    assert_eq!(find_cpu_cgroup(groups, root.path()), None);
    let mount_point = root.path().join("sys/fs/cgroup/cpu");
    fs::create_dir_all(&mount_point).unwrap();
    fs::write(mount_point.join("cpu.stat"), "").unwrap();
    assert_eq!(find_cpu_cgroup(groups, root.path()), Some(mount_point));
}
