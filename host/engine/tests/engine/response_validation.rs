//! Tests responses with status 2xx that must fail, and similar responses that must not.

use std::{io::Write as _, time::Duration};

use flate2::{Compression, write::GzEncoder};
use http::Method;
use kperf_engine::{
    Engine, StopSignal,
    config::{Protocol, Target},
    phase_result::{PhaseResult, counter},
    request::{ExchangeKind, Template},
};

use crate::{
    assert_all_succeeded, closed_loop, config, errors,
    misbehaving_server::{BOOKMARK, Options, Server},
    repeat, run_with, template,
};

const PODS: &str = "/api/v1/pods";
const EVENT: &str = "{\"type\":\"ADDED\",\"object\":{}}\n";
const WATCH: ExchangeKind = ExchangeKind::Watch {
    hold: Duration::from_secs(60),
};
const KINDS: [ExchangeKind; 4] = [
    ExchangeKind::Request,
    ExchangeKind::Pages,
    ExchangeKind::WatchList,
    WATCH,
];
const JSON: (&str, &str) = ("x-content-type", "application/json");
const HTML: (&str, &str) = ("x-content-type", "text/html; charset=utf-8");
const GZIP: (&str, &str) = ("x-content-encoding", "gzip");

/// A request that makes the test server respond with these headers and this body.
fn scripted(
    path: &'static str,
    kind: ExchangeKind,
    headers: &[(&'static str, &str)],
    body: &[u8],
) -> Template {
    let mut template = Template {
        kind,
        body: body.to_vec().into(),
        ..template(path)
    };
    for (name, value) in [("x-status", "200")].iter().chain(headers) {
        template.headers.insert(*name, value.parse().unwrap());
    }
    template
}

/// Sends a request three times over HTTP/2, and three times over HTTP/1.1.
fn over_both_protocols(template: &Template) -> [PhaseResult; 2] {
    [false, true].map(|http1| {
        let options = Options {
            http1,
            ..Options::default()
        };
        run_with(
            options,
            1,
            &closed_loop(3, 1),
            &repeat(vec![template.clone()]),
        )
        .0
    })
}

#[track_caller]
fn assert_fails(template: &Template, error: &str) {
    for result in over_both_protocols(template) {
        assert_eq!(errors(&result), [(error, 3)], "{template:?}");
        assert_eq!(result.series[0].succeeded, 0);
        assert!(result.series[0].response_time.is_empty());
    }
}

fn gzip_members(texts: &[&str]) -> Vec<u8> {
    let member = |text: &&str| {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(text.as_bytes()).unwrap();
        encoder.finish().unwrap()
    };
    texts.iter().flat_map(member).collect()
}

#[test]
fn counts_watch_events_across_concatenated_gzip_members() {
    let body = gzip_members(&[EVENT, EVENT, EVENT, &format!("{BOOKMARK}\n")]);
    for kind in [ExchangeKind::WatchList, WATCH] {
        for result in over_both_protocols(&scripted(PODS, kind, &[JSON, GZIP], &body)) {
            assert_all_succeeded(&result, 3);
            assert_eq!(result.series[0].counters[counter::WATCH_EVENTS], 12);
        }
    }
}

#[test]
fn invalid_gzip_fails_both_plain_requests_and_watches() {
    let good = gzip_members(&[EVENT, EVENT]);
    let mut bad_checksum = good.clone();
    bad_checksum[good.len() - 8] ^= 1;
    let trailing = [&good[..], b"<html>Bad Gateway</html>"].concat();
    for kind in KINDS {
        for (body, error) in [
            (&bad_checksum[..], "content-encoding/corrupt gzip data"),
            (&trailing, "content-encoding/corrupt gzip data"),
            (EVENT.as_bytes(), "content-encoding/corrupt gzip data"),
            (
                &good[..good.len() - 3],
                "content-encoding/truncated gzip data",
            ),
        ] {
            assert_fails(&scripted(PODS, kind, &[JSON, GZIP], body), error);
        }
    }
}

#[test]
fn watch_closed_by_client_mid_gzip_member_succeeds() {
    let body = gzip_members(&[EVENT, EVENT]);
    let kind = ExchangeKind::Watch {
        hold: Duration::from_millis(100),
    };
    let watch = scripted(
        PODS,
        kind,
        &[JSON, GZIP, ("x-hold", "1")],
        &body[..body.len() - 12],
    );
    let (result, _) = run_with(
        Options::default(),
        1,
        &closed_loop(3, 3),
        &repeat(vec![watch]),
    );
    assert_all_succeeded(&result, 3);
}

#[test]
fn html_response_fails_reads_writes_and_watches() {
    for kind in KINDS {
        assert_fails(
            &scripted(PODS, kind, &[HTML], b"<html>\n"),
            "content-type/text/html",
        );
        assert_fails(
            &scripted(PODS, kind, &[], b"<html>\n"),
            "content-type/missing",
        );
        assert_fails(&scripted(PODS, kind, &[], b""), "content-type/missing");
    }
    for method in [Method::POST, Method::PUT, Method::PATCH, Method::DELETE] {
        let write = Template {
            method,
            ..scripted(PODS, ExchangeKind::Request, &[HTML], b"<html>")
        };
        assert_fails(&write, "content-type/text/html");
    }
}

#[test]
fn http_error_takes_precedence_over_content_errors() {
    let headers = [HTML, GZIP, ("x-status", "502")];
    assert_fails(
        &scripted(PODS, ExchangeKind::Request, &headers, b"<html>"),
        "http/502",
    );
}

#[test]
fn responses_exempt_from_content_type_check_succeed() {
    for (path, headers, body) in [
        ("/api/v1/namespaces/a/pods/b/log", &[HTML][..], "text"),
        ("/api/v1/nodes/a/proxy/logs/", &[HTML], "<html>"),
        ("/healthz", &[HTML], "ok"),
        (PODS, &[HTML, ("accept", "text/html")], "<html>"),
        (PODS, &[("x-content-type", "application/yaml")], "items: []"),
        (PODS, &[("x-status", "204")], ""),
        (PODS, &[], "{}"),
    ] {
        let request = scripted(path, ExchangeKind::Request, headers, body.as_bytes());
        for result in over_both_protocols(&request) {
            assert_all_succeeded(&result, 3);
        }
    }
}

#[test]
fn content_type_is_checked_under_a_path_prefix() {
    let server = Server::start(Options::default());
    let target = Target {
        path_prefix: "/api/v1/namespaces/a/services/b/proxy".to_owned(),
        ..server.target()
    };
    let mut engine = Engine::connect(target, config(1, Protocol::Http2)).unwrap();
    let requests =
        [PODS, "/healthz"].map(|path| scripted(path, ExchangeKind::Request, &[HTML], b"<html>"));
    let result = engine.run(
        &closed_loop(4, 1),
        &repeat(requests.to_vec()),
        &StopSignal::new(),
        &mut |_| {},
    );
    assert_eq!(errors(&result), [("content-type/text/html", 2)]);
    assert_eq!(result.series[1].succeeded, 2);
}
