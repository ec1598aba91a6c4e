//! Follows the audit log of a local API server, and sums the new requests by type.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, BufRead as _, BufReader, Seek as _, SeekFrom},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use kperf_formats::rfc3339::parse_unix_ns;
use serde::Deserialize;

const WATCH: &str = "watch";
/// The resource of a request for discovery, health or metrics.
const NON_RESOURCE: &str = "(non-resource)";

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RequestType {
    pub(super) verb: String,
    /// With the subresource, such as `widgets/status`.
    pub(super) resource: String,
    pub(super) code: u16,
}

impl RequestType {
    pub(super) fn is_watch(&self) -> bool {
        self.verb == WATCH
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct RequestTotals {
    pub(super) count: u64,
    /// The time from receiving each request to completing its response.
    pub(super) seconds: f64,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Requests {
    pub(super) by_type: BTreeMap<RequestType, RequestTotals>,
    /// True if a part of the log could not be read.
    pub(super) is_incomplete: bool,
}

impl Requests {
    pub(super) fn merge(&mut self, other: &Self) {
        for (request, totals) in &other.by_type {
            self.add(request.clone(), *totals);
        }
        self.is_incomplete |= other.is_incomplete;
    }

    fn add(&mut self, request: RequestType, added: RequestTotals) {
        let totals = self.by_type.entry(request).or_default();
        totals.count += added.count;
        totals.seconds += added.seconds;
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Event<'a> {
    stage: &'a str,
    verb: &'a str,
    object_ref: Option<ObjectReference>,
    #[serde(default)]
    response_status: Status,
    request_received_timestamp: &'a str,
    stage_timestamp: &'a str,
}

#[derive(Deserialize)]
struct ObjectReference {
    resource: String,
    subresource: Option<String>,
}

#[derive(Default, Deserialize)]
struct Status {
    #[serde(default)]
    code: u16,
}

/// Returns one result for each request. A watch counts when it starts, and any other request when it ends.
fn parse_event(line: &[u8]) -> Option<(RequestType, RequestTotals)> {
    let event: Event<'_> = serde_json::from_slice(line).ok()?;
    if (event.stage == "ResponseStarted") != (event.verb == WATCH) {
        return None;
    }
    let resource = match event.object_ref {
        Some(ObjectReference {
            resource,
            subresource: Some(subresource),
        }) => format!("{resource}/{subresource}"),
        Some(reference) => reference.resource,
        None => NON_RESOURCE.to_owned(),
    };
    let start_ns = parse_unix_ns(event.request_received_timestamp)?;
    let duration_ns = parse_unix_ns(event.stage_timestamp)?.saturating_sub(start_ns);
    let request = RequestType {
        verb: event.verb.to_owned(),
        resource,
        code: event.response_status.code,
    };
    let seconds = duration_ns as f64 / 1e9;
    Some((request, RequestTotals { count: 1, seconds }))
}

pub(super) struct AuditLog {
    path: PathBuf,
    file: BufReader<File>,
    /// The start of an event that the server is still writing.
    line: Vec<u8>,
}

impl AuditLog {
    /// Skips the events so far.
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let mut file = File::open(path)?;
        file.seek(SeekFrom::End(0))?;
        Ok(Self {
            path: path.to_owned(),
            file: BufReader::new(file),
            line: Vec::new(),
        })
    }

    /// Returns the requests since the previous call.
    pub(super) fn read(&mut self) -> Requests {
        let mut requests = Requests::default();
        if let Err(error) = self.read_into(&mut requests) {
            tracing::debug!("cannot read {}: {error}", self.path.display());
            requests.is_incomplete = true;
        }
        requests
    }

    fn read_into(&mut self, requests: &mut Requests) -> io::Result<()> {
        let own = self.file.get_ref().metadata()?;
        // During a rotation, the path briefly has no file.
        let is_rotated = fs::metadata(&self.path).is_ok_and(|current| current.ino() != own.ino());
        self.read_to_end(requests)?;
        if is_rotated {
            // The server deletes a file at the second rotation, so a whole file lies in between.
            requests.is_incomplete |= own.nlink() == 0;
            self.file = BufReader::new(File::open(&self.path)?);
            self.read_to_end(requests)?;
        }
        Ok(())
    }

    fn read_to_end(&mut self, requests: &mut Requests) -> io::Result<()> {
        while self.file.read_until(b'\n', &mut self.line)? > 0 && self.line.ends_with(b"\n") {
            if let Some((request, totals)) = parse_event(&self.line) {
                requests.add(request, totals);
            }
            self.line.clear();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use serde_json::json;

    use super::*;

    fn event(stage: &str, verb: &str, code: u16) -> String {
        let event = json!({
            "stage": stage,
            "verb": verb,
            "objectRef": {"resource": "widgets", "subresource": "status"},
            "responseStatus": {"code": code},
            "requestReceivedTimestamp": "2027-01-01T00:00:00.750000Z",
            "stageTimestamp": "2027-01-01T00:00:01.000000Z",
        });
        format!("{event}\n")
    }

    fn append(path: &Path, text: &str) {
        let file = File::options().create(true).append(true).open(path);
        file.unwrap().write_all(text.as_bytes()).unwrap();
    }

    fn counts(requests: &Requests) -> Vec<(&str, u16, u64)> {
        let types = requests.by_type.iter();
        Vec::from_iter(types.map(|(request, totals)| (&*request.verb, request.code, totals.count)))
    }

    #[test]
    fn counts_each_new_request_once() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("audit.log");
        let update = event("ResponseComplete", "update", 409);
        append(&path, &update);
        let mut log = AuditLog::open(&path).unwrap();

        let (head, tail) = update.split_at(40);
        append(&path, &event("ResponseStarted", "watch", 200));
        append(&path, &event("ResponseComplete", "watch", 200));
        append(&path, head);
        assert_eq!(counts(&log.read()), [("watch", 200, 1)]);

        append(&path, tail);
        let requests = log.read();
        assert_eq!(counts(&requests), [("update", 409, 1)]);
        let (request, totals) = requests.by_type.first_key_value().unwrap();
        assert_eq!(
            (&*request.resource, totals.seconds),
            ("widgets/status", 0.25)
        );
    }

    #[test]
    fn follows_a_rotation_and_detects_a_lost_file() {
        let directory = tempfile::tempdir().unwrap();
        let [path, backup] = ["audit.log", "backup.log"].map(|name| directory.path().join(name));
        let update = event("ResponseComplete", "update", 200);
        append(&path, "");
        let mut log = AuditLog::open(&path).unwrap();
        for rotations in [1, 2] {
            append(&path, &update);
            for _ in 0..rotations {
                fs::rename(&path, &backup).unwrap();
                append(&path, &update);
            }
            let requests = log.read();
            assert_eq!(counts(&requests), [("update", 200, 2)]);
            assert_eq!(requests.is_incomplete, rotations == 2);
        }
    }
}
