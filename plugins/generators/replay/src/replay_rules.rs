//! The settings that turn the records of a log into requests.

use std::collections::BTreeSet;

use kperf_sdk::Failure;

use crate::{
    line_parser::{Record, User},
    line_reader::LineReader,
    namespace_mapping::NamespaceRenamer,
    request_rewrite::{Request, RequestShape, SkipReason, UNSELECTED_USER},
    user_selection::UserSelection,
};

/// Decides which requests of a log are sent, and how.
#[derive(Debug)]
pub(crate) struct ReplayRules {
    pub(crate) log: String,
    pub(crate) rename: NamespaceRenamer,
    pub(crate) writes: bool,
    pub(crate) impersonate: bool,
    pub(crate) users: UserSelection,
}

impl ReplayRules {
    pub(crate) fn selects(&self, record: &Record<'_>) -> bool {
        !self.users.is_filtering() || self.users.contains(&record.user_name)
    }

    pub(crate) fn build_request(&self, record: &mut Record<'_>) -> Result<Request, SkipReason> {
        if !self.selects(record) {
            return Err(UNSELECTED_USER);
        }
        let mut request = Request::from_record(record, &self.rename, self.writes)?;
        if self.impersonate {
            let user = record.user.take();
            let user = user.and_then(|user| serde_json::from_str::<User>(&user).ok());
            let mut user = user.filter(|user| !user.name.is_empty());
            for name in user
                .iter_mut()
                .flat_map(|user| std::iter::once(&mut user.name).chain(&mut user.groups))
            {
                *name = self.rename.user(name);
            }
            request.shape.user = user;
        }
        Ok(request)
    }

    /// Returns a warning for each pattern of `namespaces` that renames nothing. Stops reading once all have matched.
    pub(crate) fn check_renames(&self) -> Result<Vec<String>, Failure> {
        let mut lines = LineReader::open(&self.log)?;
        while self.rename.unused_patterns().next().is_some()
            && let Some(line) = lines.next()?
        {
            if let Ok(Some(mut record)) = line.into_record() {
                // Building a request marks the patterns that it uses.
                self.build_request(&mut record).ok();
            }
        }
        let warning = |pattern| {
            format!(
                "`{pattern}` of `namespaces` renames nothing in {}; check its spelling, or requests go to their recorded namespaces",
                self.log
            )
        };
        Ok(self.rename.unused_patterns().map(warning).collect())
    }

    /// Returns the request shapes of the whole log, stopping once `limit` is exceeded. This is slow, because it reads
    /// the entire log.
    pub(crate) fn all_shapes(&self, limit: usize) -> Result<BTreeSet<RequestShape>, Failure> {
        let mut lines = LineReader::open(&self.log)?;
        let mut shapes = BTreeSet::new();
        while shapes.len() <= limit
            && let Some(line) = lines.next()?
        {
            let record = line.into_record().ok().flatten();
            let request = record.and_then(|mut record| self.build_request(&mut record).ok());
            if let Some(request) = request
                && !shapes.contains(&request.shape)
            {
                shapes.insert(request.shape);
            }
        }
        Ok(shapes)
    }
}
