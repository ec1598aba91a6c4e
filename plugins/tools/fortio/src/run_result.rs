//! The results of a run and their metrics, independent of fortio's output format.

use net_tool::{ErrorClass, Metric, MetricName, Metrics, Output, ToolError, names::metric};

use crate::{Protocol, log_parser};

#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) kind: Protocol,
    pub(crate) requested: RequestedLength,
    pub(crate) duration_seconds: f64,
    /// Number of calls. Like the latencies, it includes failed calls.
    pub(crate) calls: u64,
    pub(crate) calls_per_second: f64,
    pub(crate) min_seconds: f64,
    pub(crate) mean_seconds: f64,
    pub(crate) max_seconds: f64,
    pub(crate) stddev_seconds: f64,
    /// Pairs of percentile and latency in seconds.
    pub(crate) percentiles: Vec<(f64, f64)>,
    /// Number of calls by return code: a status or -1 for HTTP, `OK` or an error message for TCP.
    pub(crate) return_codes: Vec<(String, u64)>,
    pub(crate) sent_bytes: Option<u64>,
    pub(crate) received_bytes: Option<u64>,
    /// Total number of connections opened. If it is higher than requested, some connections were lost.
    pub(crate) connections: Option<u64>,
}

/// The requested length of the run.
#[derive(Debug)]
pub(crate) enum RequestedLength {
    Seconds(f64),
    Calls(u64),
    /// fortio's message that the run was interrupted.
    Interrupted(String),
    Unknown,
}

/// A run counts as interrupted if it lasted less than this fraction of the requested duration. fortio does not report
/// that.
const MIN_DURATION_RATIO: f64 = 0.9;

/// The plan allows 100 percentiles. More than this limit indicates corrupt output.
const MAX_PERCENTILES: usize = 1_000;

impl Run {
    pub(crate) fn metrics(&self, output: &Output) -> Result<Vec<Metric>, ToolError> {
        self.check_consistency()?;
        self.check_complete()?;
        let errors = self.count_errors()?;
        self.check_errors(errors, output)?;
        let calls = to_f64(self.calls);
        let mut metrics = Metrics::default();
        metrics.add(metric::REQUESTS_PER_SECOND, self.calls_per_second)?;
        metrics.add(
            metric::SUCCESSFUL_REQUESTS_PER_SECOND,
            to_f64(self.calls - errors) / self.duration_seconds,
        )?;
        for (name, seconds) in [
            (metric::LATENCY_MIN_SECONDS, self.min_seconds),
            (metric::LATENCY_MEAN_SECONDS, self.mean_seconds),
            (metric::LATENCY_MAX_SECONDS, self.max_seconds),
            (metric::LATENCY_STDDEV_SECONDS, self.stddev_seconds),
        ] {
            metrics.add(name, seconds)?;
        }
        if self.percentiles.len() > MAX_PERCENTILES {
            let message = format!(
                "fortio reported too many percentiles ({}, the limit is {MAX_PERCENTILES})",
                self.percentiles.len()
            );
            return Err(ToolError::malformed(message));
        }
        for &(percent, seconds) in &self.percentiles {
            if !(percent > 0.0 && percent <= 100.0) {
                return Err(ToolError::malformed(format!(
                    "invalid percentile {percent} in fortio's output"
                )));
            }
            let name = percent.to_string().replace('.', "_");
            metrics.add(&MetricName(&format!("latency_p{name}_seconds")), seconds)?;
        }
        metrics.add(metric::REQUESTS, calls)?;
        metrics.add(metric::ERRORS, to_f64(errors))?;
        metrics.add(metric::ERROR_RATIO, to_f64(errors) / calls)?;
        metrics.add(metric::DURATION_SECONDS, self.duration_seconds)?;
        metrics.add_optional(metric::SENT_BYTES, self.sent_bytes.map(to_f64))?;
        metrics.add_optional(metric::RECEIVED_BYTES, self.received_bytes.map(to_f64))?;
        metrics.add_optional(metric::CONNECTIONS, self.connections.map(to_f64))?;
        Ok(metrics.finish())
    }

    fn is_success(&self, code: &str) -> Result<bool, ToolError> {
        match self.kind {
            Protocol::Tcp => Ok(code == "OK"),
            Protocol::Http => {
                let status: i64 = code
                    .parse()
                    .map_err(|_| ToolError::malformed(format!("invalid HTTP status `{code}`")))?;
                // fortio also counts 418 as a success.
                Ok((200..300).contains(&status) || status == 418)
            }
        }
    }

    fn count_errors(&self) -> Result<u64, ToolError> {
        let mut errors = 0;
        for (code, calls) in &self.return_codes {
            if !self.is_success(code)? {
                errors += calls;
            }
        }
        Ok(errors)
    }

    /// Checks that the counts and latencies are consistent with each other, which detects most corrupted digits.
    fn check_consistency(&self) -> Result<(), ToolError> {
        if self.calls == 0 {
            return Err(ToolError::no_data("fortio made 0 calls"));
        }
        let total = self
            .return_codes
            .iter()
            .try_fold(0_u64, |sum, (_, calls)| sum.checked_add(*calls));
        if total != Some(self.calls) {
            let message = format!(
                "the return code counts do not add up to the number of calls ({})",
                self.calls
            );
            return Err(ToolError::malformed(message));
        }
        let rate = to_f64(self.calls) / self.duration_seconds;
        if !rate.is_finite() || (rate - self.calls_per_second).abs() > rate * 0.01 {
            let message = format!(
                "{} calls in {} s do not match the reported rate of {} req/s",
                self.calls, self.duration_seconds, self.calls_per_second
            );
            return Err(ToolError::malformed(message));
        }
        // Allow for rounding errors in sums of many latencies.
        let ordered = self.min_seconds <= self.mean_seconds * 1.01
            && self.mean_seconds <= self.max_seconds * 1.01;
        if !ordered {
            return Err(ToolError::malformed(
                "the mean latency is not between the minimum and the maximum",
            ));
        }
        Ok(())
    }

    fn check_complete(&self) -> Result<(), ToolError> {
        let message = match &self.requested {
            RequestedLength::Interrupted(message) => message.clone(),
            RequestedLength::Seconds(requested)
                if self.duration_seconds < requested * MIN_DURATION_RATIO =>
            {
                format!(
                    "fortio stopped after {} s of the requested {requested} s",
                    self.duration_seconds
                )
            }
            RequestedLength::Calls(requested) if self.calls < *requested => {
                format!("fortio stopped after {} of {requested} calls", self.calls)
            }
            RequestedLength::Seconds(_) | RequestedLength::Calls(_) | RequestedLength::Unknown => {
                return Ok(());
            }
        };
        Err(ToolError::new(ErrorClass::Interrupted, message))
    }

    /// Individual failures are part of the result. A server that was never reached is an error.
    fn check_errors(&self, errors: u64, output: &Output) -> Result<(), ToolError> {
        if errors == 0 {
            return Ok(());
        }
        let most_frequent = self
            .return_codes
            .iter()
            .filter(|(code, _)| matches!(self.is_success(code), Ok(false)))
            .max_by_key(|(_, calls)| *calls);
        let (code, calls) = most_frequent.map_or(("", 0), |(code, calls)| (code.as_str(), *calls));
        // For HTTP, fortio reports -1 whenever there is no response. Only its log has the reason.
        let reason = match self.kind {
            Protocol::Http if code == "-1" => log_parser::first_known_error(output),
            Protocol::Http => None,
            Protocol::Tcp => {
                let mut codes = self.return_codes.iter().map(|(code, _)| code.as_str());
                let connection_refused = codes.find(|message| {
                    ErrorClass::from_message(message) == Some(ErrorClass::ConnectionRefused)
                });
                let message = connection_refused.unwrap_or(code);
                ErrorClass::from_message(message).map(|class| ToolError::new(class, message))
            }
        };
        if errors == self.calls {
            return Err(match reason {
                Some(reason) => reason,
                None => ToolError::no_data(format!(
                    "all calls failed; {calls} of {} returned `{code}`",
                    self.calls
                )),
            });
        }
        match reason {
            Some(reason) if reason.class == ErrorClass::ConnectionRefused => Err(ToolError::new(
                ErrorClass::ConnectionLost,
                format!(
                    "{errors} of {} calls failed: {}",
                    self.calls, reason.message
                ),
            )),
            _ => Ok(()),
        }
    }
}

#[expect(
    clippy::cast_precision_loss,
    reason = "counts of calls and bytes stay below 2^53"
)]
pub(crate) fn to_f64(count: u64) -> f64 {
    count as f64
}
