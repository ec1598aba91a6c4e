//! Prepares a phase on one shard: opens the source, connects the clients and builds the rate limiter.

use std::rc::Rc;

use super::Assignment;
use crate::{
    config::{ArrivalProcess, Pacing},
    net::{connection::Connection, connection_pool::ConnectionPool},
    rate_limiter::{
        clock::as_ns,
        limiter::{RateLimiter, ShardLimits},
        schedule::{Arrivals, ConstantRate, Replay, ShardShare},
        variable_rate::VariableRate,
    },
    request::SourceError,
    shard::{
        phase::Workload,
        request_prefetch::{Feed, MAX_PREFETCH, catch_panic},
        request_templates::Templates,
    },
};

pub(super) async fn prepare(
    assignment: &Assignment,
    pool: &ConnectionPool,
) -> Result<(Workload, Vec<Rc<Connection>>), SourceError> {
    let source = catch_panic(|| (assignment.factory)(assignment.context))?;
    let path_prefix = &pool.target().path_prefix;
    let templates = Templates::new(source.templates(), path_prefix)?;
    let share = if source.owns_arrivals() {
        // A source that provides arrival times has already divided them among the shards.
        ShardShare::new(assignment.context.shards, vec![assignment.context.shard])
    } else {
        ShardShare::new(assignment.phase_config.clients, assignment.clients.clone())
    };
    let total = assignment
        .phase_config
        .total
        .map_or(u64::MAX, |total| share.count_in(total));
    let mut feed = Feed::new(source, path_prefix, total);
    let prefetch = assignment.initial_clients().len().min(MAX_PREFETCH);
    feed.refill()?;
    while feed.needs_refill(prefetch) {
        feed.refill()?;
    }
    let replay = feed.owns_arrivals().then(|| feed.fetch_first_burst());
    let replay = replay.transpose()?;
    let connections = pool.connections_for(assignment.initial_clients()).await;
    let connections = connections.map_err(|error| SourceError {
        code: "connect".to_owned(),
        message: error.to_string(),
    })?;
    let workload = Workload {
        rate_limiter: build_rate_limiter(assignment, share, replay),
        feed,
        templates,
    };
    Ok((workload, connections))
}

fn build_rate_limiter(
    assignment: &Assignment,
    share: ShardShare,
    replay: Option<Replay>,
) -> RateLimiter {
    let Assignment {
        phase_config,
        config,
        ..
    } = assignment;
    let limits = ShardLimits {
        total: phase_config
            .total
            .map_or(u64::MAX, |total| share.count_in(total)),
        duration_ns: phase_config.duration.map_or(u64::MAX, as_ns),
        tick_ns: as_ns(config.tick),
        max_backlog: share.count_in(config.max_backlog_for(phase_config)),
    };
    let arrivals = match phase_config.pacing {
        _ if replay.is_some() => replay.map(Arrivals::Replay),
        Pacing::ClosedLoop => None,
        Pacing::OpenLoop { rate_per_sec } if phase_config.arrivals == ArrivalProcess::Uniform => {
            Some(Arrivals::Rate(ConstantRate::new(rate_per_sec, share)))
        }
        Pacing::OpenLoop { .. } | Pacing::Staged(_) => {
            let (pacing, process) = (phase_config.pacing.clone(), phase_config.arrivals);
            Some(Arrivals::Variable(VariableRate::new(
                pacing, process, share,
            )))
        }
    };
    RateLimiter::new(arrivals, limits)
}
