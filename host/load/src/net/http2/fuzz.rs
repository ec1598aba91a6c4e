//! Feeds arbitrary bytes to the HTTP/2 client as if a server had sent them; for `tests/fuzz`.

use std::{cell::RefCell, rc::Rc};

use bytes::Bytes;
use http::{HeaderMap, Method, uri::Scheme};

use super::{
    Head, Origin,
    hpack::Response,
    machine::{Machine, Receiver, Step, StreamEnd, Violation},
};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Told {
    status: Option<u16>,
    end: Option<StreamEnd>,
}

#[derive(Clone, Debug, Default)]
struct Witness(Rc<RefCell<Told>>);

impl Receiver for Witness {
    fn head(&mut self, response: &Response<'_>) {
        let mut told = self.0.borrow_mut();
        assert_eq!(
            *told,
            Told::default(),
            "headers must arrive first, and only once"
        );
        told.status = Some(response.status);
        let _ = response.header("retry-after");
    }

    fn data(&mut self, piece: &[u8]) -> Step {
        let told = self.0.borrow();
        assert!(told.status.is_some() && told.end.is_none() && !piece.is_empty());
        Step::More
    }

    fn end(self, end: StreamEnd) {
        let before = self.0.borrow_mut().end.replace(end);
        assert_eq!(before, None, "a stream must end only once");
    }
}

/// Checks that the result is the same whether the bytes arrive at once or in chunks. The first byte sets the chunk
/// size.
pub fn receive(bytes: &[u8]) {
    if let Some((&size, bytes)) = bytes.split_first() {
        let at_once = answers(bytes, bytes.len().max(1));
        assert_eq!(at_once, answers(bytes, usize::from(size) + 1));
    }
}

fn answers(bytes: &[u8], size: usize) -> (Vec<Told>, Result<(), Violation>) {
    let origin = Origin {
        scheme: Scheme::HTTPS,
        authority: http::uri::Authority::from_static("h"),
    };
    let mut machine = Machine::new();
    let witnesses: Vec<Witness> = [Method::GET, Method::HEAD, Method::POST]
        .into_iter()
        .map(|method| {
            let witness = Witness::default();
            let body = match method {
                Method::POST => Bytes::from_static(&[0; 100_000]),
                _ => Bytes::new(),
            };
            let head = Head::new(&origin, &method, &HeaderMap::new());
            let expects_body = method != Method::HEAD;
            machine.open(&head, b"/", body, expects_body, witness.clone());
            witness
        })
        .collect();
    let result = bytes.chunks(size).try_for_each(|piece| {
        let result = machine.receive(piece);
        machine.written(machine.output().len());
        result
    });
    let told = witnesses.iter().map(|witness| witness.0.borrow().clone());
    (told.collect(), result)
}
