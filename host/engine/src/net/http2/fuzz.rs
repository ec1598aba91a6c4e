//! Feeds arbitrary bytes to the HTTP/2 client as if a server had sent them; for `tests/fuzz`.

use std::{cell::RefCell, rc::Rc};

use bytes::Bytes;
use http::{HeaderMap, Method, uri::Scheme};

use super::{
    Origin, RequestHead,
    hpack::ResponseHead,
    state_machine::{ProtocolViolation, ResponseHandler, StateMachine, Step, StreamEnd},
};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct StreamLog {
    status: Option<u16>,
    end: Option<StreamEnd>,
}

#[derive(Clone, Debug, Default)]
struct RecordingHandler(Rc<RefCell<StreamLog>>);

impl ResponseHandler for RecordingHandler {
    fn head(&mut self, response: &ResponseHead<'_>) {
        let mut log = self.0.borrow_mut();
        assert_eq!(
            *log,
            StreamLog::default(),
            "headers must arrive first, and only once"
        );
        log.status = Some(response.status);
        let _ = response.header("retry-after");
    }

    fn data(&mut self, chunk: &[u8]) -> Step {
        let log = self.0.borrow();
        assert!(log.status.is_some() && log.end.is_none() && !chunk.is_empty());
        Step::More
    }

    fn end(self, end: StreamEnd) {
        let previous = self.0.borrow_mut().end.replace(end);
        assert_eq!(previous, None, "a stream must end only once");
    }
}

/// Checks that the result is the same whether the bytes arrive at once or in chunks. The first byte sets the chunk
/// size.
pub fn receive(bytes: &[u8]) {
    if let Some((&size, bytes)) = bytes.split_first() {
        let at_once = run_client(bytes, bytes.len().max(1));
        assert_eq!(at_once, run_client(bytes, usize::from(size) + 1));
    }
}

fn run_client(bytes: &[u8], size: usize) -> (Vec<StreamLog>, Result<(), ProtocolViolation>) {
    let origin = Origin {
        scheme: Scheme::HTTPS,
        authority: http::uri::Authority::from_static("h"),
    };
    let mut state_machine = StateMachine::new();
    let handlers: Vec<RecordingHandler> = [Method::GET, Method::HEAD, Method::POST]
        .into_iter()
        .map(|method| {
            let handler = RecordingHandler::default();
            let body = match method {
                Method::POST => Bytes::from_static(&[0; 100_000]),
                _ => Bytes::new(),
            };
            let head = RequestHead::new(&origin, &method, &HeaderMap::new());
            let expects_body = method != Method::HEAD;
            state_machine.open(&head, b"/", body, expects_body, handler.clone());
            handler
        })
        .collect();
    let result = bytes.chunks(size).try_for_each(|chunk| {
        let result = state_machine.receive(chunk);
        state_machine.advance_output(state_machine.output().len());
        result
    });
    let log = handlers.iter().map(|handler| handler.0.borrow().clone());
    (log.collect(), result)
}
