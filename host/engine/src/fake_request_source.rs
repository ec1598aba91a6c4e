//! A source of requests for tests.

use std::{cell::RefCell, rc::Rc};

use bytes::Bytes;
use http::{HeaderMap, Method, uri::PathAndQuery};

use crate::request::*;

/// A template for `GET /name`.
pub(crate) fn template(name: &str) -> Template {
    Template {
        needs_path: false,
        needs_user: false,
        series: name.to_owned(),
        method: Method::GET,
        path: PathAndQuery::try_from(format!("/{name}")).unwrap(),
        headers: HeaderMap::new(),
        body: Bytes::new(),
        kind: ExchangeKind::Request,
        bytes_per_second: None,
        expect: None,
        workflow: None,
        user: None,
        capture: Vec::new(),
    }
}

/// A source with a fixed number of requests.
pub(crate) struct FixedSource {
    templates: Vec<Template>,
    remaining: u64,
    reactive: bool,
    observed: Rc<RefCell<Vec<Outcomes>>>,
    times: Option<Vec<u64>>,
}

impl FixedSource {
    pub(crate) fn new(templates: Vec<Template>, count: u64) -> Self {
        Self {
            templates,
            remaining: count,
            reactive: false,
            observed: Rc::default(),
            times: None,
        }
    }
    pub(crate) fn reactive(mut self) -> Self {
        self.reactive = true;
        self
    }
    pub(crate) fn scheduled(mut self, times: Vec<u64>) -> Self {
        self.times = Some(times);
        self
    }
    pub(crate) fn observed(&self) -> Rc<RefCell<Vec<Outcomes>>> {
        Rc::clone(&self.observed)
    }
}

impl Source for FixedSource {
    fn templates(&self) -> &[Template] {
        &self.templates
    }
    fn next(&mut self, limit: u32) -> Result<Batch, SourceError> {
        let count = u64::from(limit).min(self.remaining);
        self.remaining -= count;
        Ok(Batch {
            count: count as u32,
            template: vec![0; count as usize],
            done: self.remaining == 0,
            ..Batch::default()
        })
    }
    fn wants_outcomes(&self) -> bool {
        self.reactive
    }
    fn observe(&mut self, outcomes: Outcomes) -> Result<(), SourceError> {
        self.observed.borrow_mut().push(outcomes);
        Ok(())
    }
    fn owns_arrivals(&self) -> bool {
        self.times.is_some()
    }
    fn schedule(&mut self, _: u32) -> Result<Vec<u64>, SourceError> {
        Ok(self.times.as_mut().map(std::mem::take).unwrap_or_default())
    }
}
