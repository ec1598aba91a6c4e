use kperf_sdk::testing::{self, Opened, Request};

use super::*;
use crate::{
    RequestGenerator,
    tests::{body, error, first, header, open, widget},
};

fn workflow(steps: Value) -> Opened<RequestGenerator> {
    open(json!({"name": "w", "steps": steps}))
}

/// Responds to `request`, and returns the request that follows at once.
fn follow(
    opened: &Opened<RequestGenerator>,
    request: &Request,
    status: u32,
    body: Value,
) -> Request {
    let (action, next) = opened
        .advance(&request.answered(status).body(body))
        .unwrap();
    assert_eq!(action, Action::Send);
    next.unwrap()
}

fn action(
    opened: &Opened<RequestGenerator>,
    request: &Request,
    status: u32,
    body: Value,
) -> Action {
    opened
        .advance(&request.answered(status).body(body))
        .unwrap()
        .0
}

fn fail(reason: &str) -> Action {
    Action::Fail(reason.to_owned())
}

#[test]
fn read_modify_write_retries_from_the_read() {
    let opened = workflow(json!([
        {"name": "read", "verb": "get", "manifest": widget("w-$random(1000)"), "capture": {"object": ""}},
        {"name": "update", "verb": "update", "manifest": "$object", "set": {"/spec/n": "${{index}}"},
         "expect": [200, 409], "retry": {"on": 409, "from": "read", "max": 2}},
    ]));
    assert_eq!(
        header(&opened.templates[0], "accept").unwrap(),
        "application/json"
    );
    let start = first(&opened);
    let mut read = start.clone();
    for version in 0..3 {
        assert_eq!(read, start);
        let update = follow(&opened, &read, 200, json!({"v": version}));
        assert_eq!((&*update.series, &update.path), ("w/update", &read.path));
        assert_eq!(body(&update), json!({"v": version, "spec": {"n": 0}}));
        if version < 2 {
            read = follow(&opened, &update, 409, Value::Null);
        } else {
            assert_eq!(
                action(&opened, &update, 409, Value::Null),
                fail("update: 2 retries exhausted")
            );
        }
    }
    assert_eq!(testing::counter("step_retries"), 2);
    // The next iteration has its own retries.
    let update = follow(&opened, &first(&opened), 200, json!({}));
    let read = follow(&opened, &update, 409, Value::Null);
    let update = follow(&opened, &read, 200, json!({}));
    assert_eq!(action(&opened, &update, 200, Value::Null), Action::Succeed);
}

#[test]
fn concurrent_iterations_have_their_own_values() {
    let opened = workflow(json!([
        {"path": "/a", "capture": {"tag": "header:ETag"}},
        {"think": "100ms"},
        {"path": "/b/$index"},
        {"path": "/c", "headers": {"If-Match": "$tag"}},
    ]));
    let second_steps: Vec<Request> = (opened.next(2).unwrap().0.iter().zip(["x", "y"]))
        .map(|(request, tag)| {
            let (action, next) = opened
                .advance(&request.answered(200).header("etag", tag))
                .unwrap();
            assert_eq!(action, Action::SendAfter(Duration::from_millis(100)));
            next.unwrap()
        })
        .collect();
    assert_eq!(second_steps[1].path, "/b/1");
    for (request, tag) in second_steps.iter().zip(["x", "y"]) {
        assert_eq!(follow(&opened, request, 200, Value::Null).headers[0].1, tag);
    }
}

#[test]
fn failures_have_reasons_without_values() {
    let opened = workflow(json!([
        {"name": "a", "path": "/a", "capture": {"name": "/name"}},
        {"name": "b", "path": "/b/$name"},
    ]));
    for (status, response, reason) in [
        (404, json!({}), "a: HTTP 404"),
        (200, json!({"name": ".."}), "b: invalid value of $name"),
        (200, json!({}), "b: no value for $name"),
    ] {
        assert_eq!(
            action(&opened, &first(&opened), status, response),
            fail(reason)
        );
    }
    let timeout = first(&opened).failed("timeout");
    assert_eq!(
        opened.advance(&timeout).unwrap(),
        (fail("a: timeout"), None)
    );
}

#[test]
fn checks_compare_captured_values() {
    for (check, value, holds) in [
        (json!({"equals": "a\"b"}), json!("a\"b"), true),
        (json!({"equals": "$index"}), json!(0), true),
        (json!({"equals": "$other"}), json!(7), true),
        (json!({"equals": 1}), json!(10), false),
        (json!({"equals": 1}), Value::Null, false),
        (json!({"notEquals": 1}), Value::Null, true),
        (json!({"notEquals": true}), json!(true), false),
        (json!({"contains": "nie"}), json!("denied"), true),
        (json!({"contains": 1}), json!([10, 1]), true),
        (json!({"contains": 1}), json!([10]), false),
        (json!({"exists": true}), json!(""), true),
        (json!({"exists": false}), json!(0), false),
    ] {
        let capture = json!({"v": "/v", "other": "/other"});
        let opened = workflow(
            json!([{"name": "a", "path": "/", "capture": capture, "check": {"v": check}}]),
        );
        let expected = if holds {
            Action::Succeed
        } else if value.is_null() {
            fail("a: check of $v failed: no value at /v")
        } else {
            fail("a: check of $v failed")
        };
        let response = json!({"v": value, "other": 7});
        assert_eq!(
            action(&opened, &first(&opened), 200, response),
            expected,
            "{check} {value}"
        );
    }
}

#[test]
fn polls_until_the_check_holds() {
    let opened = workflow(json!([{
        "path": "/", "capture": {"phase": "/phase"}, "check": {"phase": {"equals": "Running"}},
        "retry": {"on": ["check", "4xx"], "delay": "1s"},
    }]));
    let request = first(&opened);
    let again = Action::SendAfter(Duration::from_secs(1));
    assert_eq!(action(&opened, &request, 404, Value::Null), again);
    assert_eq!(
        action(&opened, &request, 200, json!({"phase": "Pending"})),
        again
    );
    assert_eq!(
        action(&opened, &request, 200, json!({"phase": "Running"})),
        Action::Succeed
    );
}

#[test]
fn set_changes_only_the_given_fields() {
    let object = json!({"a": {"b/c": 1, "d": "}\\\",["}, "e": [1, {"f": 2}], "g": {}});
    let edit = |set: Value| {
        let opened = workflow(json!([
            {"path": "/", "capture": {"object": ""}},
            {"name": "put", "method": "PUT", "path": "/", "body": "$object", "set": set},
        ]));
        let response = first(&opened).answered(200).body(object.clone());
        opened.advance(&response).unwrap()
    };
    let set = json!({"/a/b~1c": null, "/e/1/f": 3, "/e/-": 4, "/g/h/i": "x", "/j/-": 5});
    assert_eq!(
        body(&edit(set).1.unwrap()),
        json!({"a": {"b/c": null, "d": "}\\\",["}, "e": [1, {"f": 3}, 4], "g": {"h": {"i": "x"}}, "j": [5]})
    );
    let same_element = json!({"/e/1/f": 3, "/e/[f=2]/k": 4});
    assert_eq!(
        body(&edit(same_element).1.unwrap())["e"],
        json!([1, {"f": 3, "k": 4}])
    );
    for set in [json!({"/e/2": 1}), json!({"/a/d/x": 1})] {
        assert_eq!(edit(set), (fail("put: invalid value of $object"), None));
    }
}

fn percent_decode(text: &str) -> String {
    let decoded = percent_encoding::percent_decode_str(text).decode_utf8();
    decoded.unwrap().into_owned()
}

#[test]
fn any_captured_text_arrives_unchanged_or_fails_the_iteration() {
    let alphabet: Vec<char> = "a1./\\\"'%$?&=#+ {}[],:\n\r\t\0\u{7f}é😀".chars().collect();
    let mut random = Random::new(45);
    let then = |step: Value| workflow(json!([{"path": "/", "capture": {"v": "/v"}}, step]));
    let in_body = then(json!({"method": "PUT", "path": "/?q=$v", "body": {"$v": ["$v", "<$v>"]}}));
    let in_path = then(json!({"path": "/a/$v/b"}));
    let in_header = then(json!({"path": "/", "headers": {"x": "<$v>"}}));
    let is_encoded = |text: &str| {
        text.bytes()
            .all(|b| b.is_ascii_alphanumeric() || b"%-._~".contains(&b))
    };
    for _ in 0..2000 {
        let length = random.below(6);
        let text: String = (0..length)
            .map(|_| alphabet[random.below(alphabet.len() as u64) as usize])
            .collect();
        let send = |opened: &Opened<RequestGenerator>| {
            let response = first(opened).answered(200).body(json!({"v": text}));
            opened.advance(&response).unwrap().1
        };
        let request = send(&in_body).unwrap();
        assert_eq!(body(&request), json!({&text: [text, format!("<{text}>")]}));
        let query = request.path.strip_prefix("/?q=").unwrap();
        assert!(
            is_encoded(query) && percent_decode(query) == text,
            "{query}"
        );

        let is_segment = !matches!(&*text, "" | "." | "..") && !text.contains('/');
        let segment =
            send(&in_path).map(|request| request.path[3..request.path.len() - 2].to_owned());
        assert!(segment.as_deref().is_none_or(is_encoded));
        assert_eq!(
            segment.as_deref().map(percent_decode),
            is_segment.then(|| text.clone())
        );

        let is_header = !text.contains(['\n', '\r', '\0', '\u{7f}']);
        let value = send(&in_header).map(|mut request| request.headers.remove(0).1);
        assert_eq!(value, is_header.then(|| format!("<{text}>")));
    }
}

#[test]
fn invalid_steps_are_rejected_with_their_key() {
    let get = json!({"name": "a", "path": "/", "capture": {"v": ""}});
    for (step, key) in [
        (json!({}), "steps[1]"),
        (json!({"name": "a", "path": "/"}), "steps[1].name"),
        (json!({"think": "1s"}), "steps[1].think"),
        (json!({"think": "1s", "path": "/"}), "steps[1].think"),
        (
            json!({"path": "/$own", "capture": {"own": "/a"}}),
            "steps[1].path",
        ),
        (
            json!({"path": "/", "capture": {"x": "metadata.name"}}),
            "steps[1].capture.x",
        ),
        (
            json!({"path": "/", "capture": {"run": "/a"}}),
            "steps[1].capture.run",
        ),
        (
            json!({"path": "/", "check": {"x": {"exists": true}}}),
            "steps[1].check.x",
        ),
        (json!({"path": "/", "check": {"v": {}}}), "steps[1].check.v"),
        (
            json!({"path": "/", "check": {"v": {"equals": "$x"}}}),
            "steps[1].check.v.equals",
        ),
        (
            json!({"path": "/", "retry": {"on": "check"}}),
            "steps[1].retry.on",
        ),
        (
            json!({"path": "/", "retry": {"on": [409, "x"]}}),
            "steps[1].retry.on[1]",
        ),
        (
            json!({"path": "/", "retry": {"on": 409, "from": "b"}}),
            "steps[1].retry.from",
        ),
        (
            json!({"path": "/", "retry": {"on": 409, "delay": "-1s"}}),
            "steps[1].retry.delay",
        ),
        (json!({"path": "/", "set": {"/a": 1}}), "steps[1].set"),
        (
            json!({"method": "PUT", "path": "/", "body": "$v", "set": {"/a": 1, "/a/b": 2}}),
            "steps[1].set./a/b",
        ),
        (
            json!({"verb": "update", "manifest": "$v"}),
            "steps[1].manifest",
        ),
    ] {
        let failure = error(json!({"name": "w", "steps": [get, step]}));
        assert_eq!(failure.find_hint("key"), Some(key), "{step}");
    }
    for config in [
        json!({"steps": [get]}),
        json!({"name": "w", "steps": []}),
        json!({"name": "w", "path": "/", "steps": [get]}),
    ] {
        assert_eq!(error(config).find_hint("key"), Some("steps"));
    }
}

#[test]
fn retry_waits_for_the_longer_of_delay_and_retry_after() {
    for (status, retry_after, seconds) in [
        (429, "5", 5),
        (503, "5", 5),
        (429, "1", 2),
        (429, "Friday", 2),
        (429, "99999", 3600),
    ] {
        let opened = workflow(json!([
            {"path": "/a", "capture": {"tag": "header:etag"}, "retry": {"on": [429, "5xx"], "delay": "2s"}},
        ]));
        let request = first(&opened);
        let response = request.answered(status).header("retry-after", retry_after);
        let (action, _) = opened.advance(&response).unwrap();
        assert_eq!(action, Action::SendAfter(Duration::from_secs(seconds)));
    }
}

#[test]
fn limits_requests_but_not_pauses() {
    let mut steps = vec![json!({"path": "/version"}); MAX_REQUESTS];
    steps.insert(1, json!({"think": "1ms"}));
    workflow(json!(steps));
    steps.push(json!({"path": "/version"}));
    let error = format!("{:?}", error(json!({"name": "w", "steps": steps})));
    assert!(error.contains("at most 12500 requests"), "{error}");
}
