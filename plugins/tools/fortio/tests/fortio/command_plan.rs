//! Tests the commands that are built from parameters.

use fortio::{FortioHttp, FortioTcp, HttpParams, TcpParams};
use net_tool::{Host, Mesh, Ready, Tool};

#[test]
fn plans_default_tcp_commands() {
    let host = Host::new("10.0.0.2").unwrap();
    let plan = FortioTcp::plan(&TcpParams::default(), &host).unwrap();
    assert_eq!(
        plan.server.args.join(" "),
        "server -tcp-port 8078 -http-port disabled -grpc-port disabled -udp-port disabled -redirect-port disabled -ui-path "
    );
    assert_eq!(
        plan.client.args.join(" "),
        "load -loglevel error -json - -qps 1000 -c 4 -t 10s -r 0.00001 -p 50,75,90,99,99.9 -timeout 3s tcp://10.0.0.2:8078"
    );
    assert_eq!(plan.ready, Ready::Connect { port: 8_078 });
    assert_eq!(plan.mesh, Mesh::Allowed);
    assert!(!plan.one_client_at_a_time);
    assert_eq!(plan.time_limit_seconds, 10 + 2 * 3 + 5);
}

#[test]
fn passes_http_options_before_url() {
    let params: HttpParams = serde_json::from_str(
        r#"{"requests": 50, "requestsPerSecond": 0, "connections": 2, "payloadBytes": 1024, "uniform": true,
            "jitter": true, "catchUp": false, "keepAlive": false, "http2": true, "path": "/echo?status=503:20"}"#,
    )
    .unwrap();
    let host = Host::new("fd00::2").unwrap();
    let plan = FortioHttp::plan(&params, &host).unwrap();
    assert_eq!(
        plan.client.args.join(" "),
        "load -loglevel error -json - -qps 0 -c 2 -n 50 -r 0.00001 -p 50,75,90,99,99.9 -timeout 3s -payload-size 1024 \
         -uniform -jitter -nocatchup -keepalive=false -h2 http://[fd00::2]:8080/echo?status=503:20"
    );
}

/// By default, fortio truncates larger payloads to 256 KiB and reports that only in its log.
#[test]
fn raises_payload_limit_on_client_and_server() {
    let host = Host::new("worker-b").unwrap();
    let http = |json: &str| {
        let plan = FortioHttp::plan(&serde_json::from_str(json).unwrap(), &host).unwrap();
        let flag_value = |args: &[String], flag: &str| {
            let index = args.iter().position(|arg| arg == flag)?;
            args.get(index + 1).cloned()
        };
        (
            flag_value(&plan.client.args, "-maxpayloadsizekb"),
            flag_value(&plan.server.args, "-maxpayloadsizekb"),
            flag_value(&plan.client.args, "-httpbufferkb"),
        )
    };
    let kib = |kib: &str| Some(kib.to_owned());
    assert_eq!(http(r#"{"payloadBytes": 114688}"#), (None, None, None));
    assert_eq!(
        http(r#"{"payloadBytes": 262144}"#),
        (None, None, kib("272"))
    );
    let large = (kib("1024"), kib("1024"), kib("1040"));
    assert_eq!(http(r#"{"payloadBytes": 1048576}"#), large);
    assert_eq!(
        http(r#"{"path": "/echo?delay=1ms&size=10:5,1048576:20"}"#),
        large
    );

    let params = serde_json::from_str(r#"{"payloadBytes": 262145}"#).unwrap();
    let tcp = FortioTcp::plan(&params, &host).unwrap();
    let client = tcp.client.args.join(" ");
    assert!(
        client.ends_with("-payload-size 262145 -maxpayloadsizekb 257 tcp://worker-b:8078"),
        "{client}"
    );
}

#[test]
fn validation_errors_name_invalid_parameter() {
    let host = Host::new("worker-b").unwrap();
    for (json, key) in [
        (r#"{"durationSeconds": 0}"#, "durationSeconds"),
        (r#"{"requests": 0}"#, "requests"),
        (r#"{"requestsPerSecond": -1}"#, "requestsPerSecond"),
        (r#"{"connections": 0}"#, "connections"),
        (r#"{"percentiles": []}"#, "percentiles"),
        (r#"{"percentiles": [50, 100]}"#, "percentiles[1]"),
        (r#"{"resolutionSeconds": 0}"#, "resolutionSeconds"),
        (r#"{"timeoutSeconds": 0}"#, "timeoutSeconds"),
        (r#"{"payloadBytes": 0}"#, "payloadBytes"),
        (r#"{"port": 0}"#, "port"),
        (r#"{"path": "echo"}"#, "path"),
        (r#"{"path": "/a b"}"#, "path"),
        (r#"{"path": "/echo?size=99999999999"}"#, "path"),
    ] {
        let params: HttpParams = serde_json::from_str(json).unwrap();
        assert_eq!(
            FortioHttp::plan(&params, &host).unwrap_err().key,
            key,
            "{json}"
        );
    }
    assert!(serde_json::from_str::<TcpParams>(r#"{"path": "/"}"#).is_err());
}
