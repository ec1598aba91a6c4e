//! Tracks the workers of a run: which are connected, and which are busy.

use tonic::Status;
use tracing::{info, warn};

use crate::{
    grpc_service::{JoinRequest, OrderSender},
    proto::{Order, Welcome, order},
    task_order::WorkerInfo,
};

#[derive(Debug)]
pub(crate) struct WorkerRegistry {
    benchmark: String,
    /// Whether new workers may still join.
    registration_open: bool,
    /// Maximum number of workers that may join.
    expected: usize,
    members: Vec<Member>,
}

#[derive(Debug)]
struct Member {
    info: WorkerInfo,
    connection: Option<(u64, OrderSender)>,
    busy: bool,
}

impl WorkerRegistry {
    pub(crate) fn new(benchmark: &str, expected: usize) -> Self {
        Self {
            benchmark: benchmark.to_owned(),
            registration_open: true,
            expected,
            members: Vec::new(),
        }
    }

    /// Restores the workers of an interrupted run. No new ones may join.
    pub(crate) fn resume(&mut self, workers: Vec<WorkerInfo>) {
        self.registration_open = false;
        self.members = workers
            .into_iter()
            .map(|info| Member {
                info,
                connection: None,
                busy: false,
            })
            .collect();
    }

    /// Closes registration: from now on, only known workers may reconnect.
    pub(crate) fn close_registration(&mut self) {
        self.registration_open = false;
    }

    /// Removes workers that disconnected before the run started.
    pub(crate) fn remove_disconnected(&mut self) {
        self.members.retain(|member| member.connection.is_some());
    }

    /// All workers, sorted by name.
    pub(crate) fn workers(&self) -> Vec<WorkerInfo> {
        let mut workers: Vec<_> = self
            .members
            .iter()
            .map(|member| member.info.clone())
            .collect();
        workers.sort_by(|a, b| a.name.cmp(&b.name));
        workers
    }

    pub(crate) fn connected_count(&self) -> usize {
        self.members
            .iter()
            .filter(|member| member.connection.is_some())
            .count()
    }

    /// Names of workers that are not connected.
    pub(crate) fn disconnected_names(&self) -> Vec<String> {
        let mut names: Vec<_> = self
            .members
            .iter()
            .filter(|member| member.connection.is_none())
            .map(|member| member.info.name.clone())
            .collect();
        names.sort();
        names
    }

    /// Admits a worker, or rejects it with a reason. The worker replaces an existing worker of the same name, unless
    /// the existing worker is busy. Returns whether the worker was admitted.
    pub(crate) fn join(&mut self, request: JoinRequest) -> bool {
        let name = request.info.name.clone();
        let result = self.check_admission(&request.info);
        if let Err(status) = &result {
            warn!(worker = name, "registration rejected: {}", status.message());
        } else {
            info!(worker = name, "registered");
            let welcome = Order {
                order: Some(order::Order::Welcome(Welcome {
                    benchmark: self.benchmark.clone(),
                })),
            };
            // This cannot fail: the channel is new, so it has capacity.
            let _ = request.orders.try_send(Ok(welcome));
            let connection = Some((request.connection, request.orders));
            match self
                .members
                .iter_mut()
                .find(|member| member.info.name == name)
            {
                Some(member) => {
                    member.info = request.info;
                    member.connection = connection;
                }
                None => self.members.push(Member {
                    info: request.info,
                    connection,
                    busy: false,
                }),
            }
        }
        let is_admitted = result.is_ok();
        // This fails if the worker has already disconnected, which is reported separately.
        let _ = request.reply.send(result);
        is_admitted
    }

    fn check_admission(&self, info: &WorkerInfo) -> Result<(), Status> {
        match self.member(&info.name) {
            Some(member) if member.busy => Err(Status::already_exists(format!(
                "a worker named {} is already registered and is busy with a task",
                info.name
            ))),
            Some(member) if paths(&member.info) != paths(info) && !self.registration_open => {
                Err(Status::failed_precondition(format!(
                    "{} was previously registered with different network paths",
                    info.name
                )))
            }
            Some(_) => Ok(()),
            None if !self.registration_open => Err(Status::failed_precondition(format!(
                "the run has already started without worker {}, and new workers cannot join",
                info.name
            ))),
            // Only connected workers count here: the others disconnected before the run started.
            None if self.connected_count() >= self.expected => {
                Err(Status::failed_precondition(format!(
                    "all {} expected workers (--workers) have already registered",
                    self.expected
                )))
            }
            None => Ok(()),
        }
    }

    /// Records that a connection has closed. Returns the worker's name, unless the worker already has a newer
    /// connection.
    pub(crate) fn on_disconnect(&mut self, connection: u64) -> Option<String> {
        let member = self
            .members
            .iter_mut()
            .find(|member| matches!(&member.connection, Some((id, _)) if *id == connection))?;
        member.connection = None;
        Some(member.info.name.clone())
    }

    /// Closes the connection of an unresponsive worker.
    pub(crate) fn disconnect(&mut self, name: &str) {
        if let Some(member) = self
            .members
            .iter_mut()
            .find(|member| member.info.name == name)
        {
            warn!(
                worker = name,
                "worker is not responding; closing its connection"
            );
            member.connection = None;
        }
    }

    fn member(&self, name: &str) -> Option<&Member> {
        self.members.iter().find(|member| member.info.name == name)
    }

    pub(crate) fn info(&self, name: &str) -> Option<&WorkerInfo> {
        Some(&self.member(name)?.info)
    }

    /// Returns the ID of the worker's connection, or `None` if it is not connected.
    pub(crate) fn connection(&self, name: &str) -> Option<u64> {
        self.member(name)?.connection.as_ref().map(|(id, _)| *id)
    }

    /// Marks both workers of a pair as busy. If any worker is already busy, returns false and changes nothing.
    pub(crate) fn reserve_pair(&mut self, client: &str, server: &str) -> bool {
        if self.members.iter().any(|member| member.busy) {
            return false;
        }
        for member in &mut self.members {
            member.busy = member.info.name == client || member.info.name == server;
        }
        true
    }

    /// Marks all workers as idle.
    pub(crate) fn release(&mut self) {
        for member in &mut self.members {
            member.busy = false;
        }
    }

    /// Returns whether any two workers share a network namespace, and thus their ports.
    pub(crate) fn workers_share_ports(&self) -> bool {
        let mut namespaces: Vec<_> = self
            .members
            .iter()
            .map(|member| &member.info.network_namespace)
            .filter(|namespace| !namespace.is_empty())
            .collect();
        namespaces.sort();
        namespaces
            .windows(2)
            .any(|pair| pair.first() == pair.last())
    }

    /// Sends an order to a worker. If the worker is not connected, the order is discarded.
    pub(crate) fn order(&self, name: &str, order: order::Order) {
        if let Some((_, orders)) = self
            .member(name)
            .and_then(|member| member.connection.as_ref())
        {
            let _ = orders.try_send(Ok(Order { order: Some(order) }));
        }
    }
}

fn paths(info: &WorkerInfo) -> Vec<&str> {
    info.addresses
        .iter()
        .map(|address| &*address.path)
        .collect()
}

#[cfg(test)]
mod tests;
