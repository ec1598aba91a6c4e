//! Thread-local, in-memory replacements for the host's destinations, data files and log.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};

use crate::failure::Failure;
use crate::generator::ApiResource;
use crate::log::Level;
use crate::sink::{Delivery, Receipt};

#[derive(Default)]
struct Memory {
    files: BTreeMap<String, Vec<u8>>,
    data: BTreeMap<String, Vec<u8>>,
    deliveries: Vec<(String, Delivery)>,
    responses: VecDeque<Receipt>,
    logs: Vec<(Level, String)>,
    counters: BTreeMap<String, u64>,
}

thread_local! {
    static MEMORY: RefCell<Memory> = RefCell::default();
}

/// Clears this thread's files, deliveries, queued responses, logs and counters.
pub fn reset() {
    MEMORY.take();
}

/// Returns the contents of a destination, or `None` if no output to it was finished. A file in a directory is named
/// `directory/file`.
pub fn sink(name: &str) -> Option<Vec<u8>> {
    MEMORY.with_borrow(|memory| memory.files.get(name).cloned())
}

/// Provides a file that the plugin can read with [`data::File`](crate::data::File).
pub fn file(name: &str, bytes: impl Into<Vec<u8>>) {
    MEMORY.with_borrow_mut(|memory| memory.data.insert(name.to_owned(), bytes.into()));
}

/// Returns the requests that were sent to a destination, in order.
pub fn deliveries(name: &str) -> Vec<Delivery> {
    MEMORY.with_borrow(|memory| {
        let matching = memory
            .deliveries
            .iter()
            .filter(|(destination, _)| destination == name);
        matching.map(|(_, delivery)| delivery.clone()).collect()
    })
}

/// Queues a mock response for the next delivery. If none is queued, the response is 200 with an empty body.
pub fn answer(status: u32, body: &[u8]) {
    let receipt = Receipt {
        status,
        headers: Vec::new(),
        body: body.to_vec(),
    };
    MEMORY.with_borrow_mut(|memory| memory.responses.push_back(receipt));
}

/// Returns the sum of the values that were passed to [`count`](crate::generator::count) for this name.
pub fn counter(name: &str) -> u64 {
    MEMORY.with_borrow(|memory| memory.counters.get(name).copied().unwrap_or(0))
}

pub(crate) fn add_to_counter(name: &str, value: u64) {
    MEMORY.with_borrow_mut(|memory| *memory.counters.entry(name.to_owned()).or_default() += value);
}

/// Guesses as the host does without a server.
#[allow(
    clippy::unnecessary_wraps,
    reason = "has the signature of the host function"
)]
pub(crate) fn guess_resource(_api_version: &str, kind: &str) -> Result<ApiResource, Failure> {
    let singular = kind.to_lowercase();
    let plural = match singular.strip_suffix('y') {
        Some(stem) if !stem.ends_with(['a', 'e', 'o', 'u']) => format!("{stem}ies"),
        _ if singular == "endpoints" => singular,
        _ if singular.ends_with(['s', 'x']) => format!("{singular}es"),
        _ => format!("{singular}s"),
    };
    Ok(ApiResource {
        plural,
        namespaced: true,
    })
}

/// Returns the logged messages, in order.
pub fn logs() -> Vec<(Level, String)> {
    MEMORY.with_borrow(|memory| memory.logs.clone())
}

pub(crate) fn record_log(level: Level, message: &str) {
    MEMORY.with_borrow_mut(|memory| memory.logs.push((level, message.to_owned())));
}

/// Replaces the import `kperf:workload/data`, which only components have.
pub(crate) mod host_data {
    use super::MEMORY;
    use crate::failure::Failure;

    /// Small enough that lines span page boundaries in tests.
    const PAGE_BYTES: usize = 100;

    pub(crate) fn read(file: &str, offset: u64) -> Result<Vec<u8>, Failure> {
        MEMORY.with_borrow(|memory| {
            let Some(bytes) = memory.data.get(file) else {
                return Err(Failure::new(
                    "not-found",
                    format!("data file `{file}` not found"),
                ));
            };
            let rest = usize::try_from(offset)
                .ok()
                .and_then(|start| bytes.get(start..));
            let page = rest.unwrap_or_default().iter().take(PAGE_BYTES);
            Ok(page.copied().collect())
        })
    }
}

/// Replaces the import `kperf:report/samples`, which only components have. It returns no samples, because tests put
/// them directly into the phases of their reports.
pub(crate) mod host_samples {
    use crate::bindings::kperf::report::samples::{FailedExchange, Page};

    pub(crate) fn read(_report: u32, _phase: u32, _first: u64) -> Option<Page> {
        None
    }

    pub(crate) fn failures(_report: u32, _phase: u32) -> Vec<FailedExchange> {
        Vec::new()
    }
}

/// Replaces the import `kperf:report/sink`, which only components have.
pub(crate) mod host_sink {
    use std::cell::RefCell;

    use super::MEMORY;
    use crate::failure::Failure;
    use crate::sink::{Delivery, Receipt};

    #[derive(Debug)]
    pub(crate) struct Output {
        name: String,
        bytes: RefCell<Vec<u8>>,
    }

    pub(crate) fn open(name: &str, file: &str) -> Result<Output, Failure> {
        let name = match file {
            "" => name.to_owned(),
            file => format!("{name}/{file}"),
        };
        Ok(Output {
            name,
            bytes: RefCell::default(),
        })
    }

    impl Output {
        pub(crate) fn write(&self, chunk: &[u8]) -> Result<(), Failure> {
            if chunk.len() > 1 << 20 {
                return Err(Failure::new(
                    "io",
                    "a chunk is larger than 1 MiB, the limit for a single write",
                ));
            }
            self.bytes.borrow_mut().extend_from_slice(chunk);
            Ok(())
        }

        pub(crate) fn finish(&self) -> Result<(), Failure> {
            let bytes = self.bytes.take();
            MEMORY.with_borrow_mut(|memory| memory.files.insert(self.name.clone(), bytes));
            Ok(())
        }
    }

    pub(crate) fn send(name: &str, request: &Delivery) -> Result<Receipt, Failure> {
        MEMORY.with_borrow_mut(|memory| {
            memory.deliveries.push((name.to_owned(), request.clone()));
            let default_receipt = Receipt {
                status: 200,
                headers: Vec::new(),
                body: Vec::new(),
            };
            Ok(memory.responses.pop_front().unwrap_or(default_receipt))
        })
    }
}
