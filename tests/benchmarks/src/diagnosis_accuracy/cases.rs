//! The cases of the benchmark: what is planted, under which load, and which components are expected.

use std::time::Duration;

use clap::ValueEnum;
use kperf_formats::latency_component::Component::{
    self, ApfQueue, ApiServer, Client, Etcd, Network, Webhook,
};
use kperf_tests::fault_injection::{
    Delay::{self, Throughput},
    Filter::{self, Audit, Authentication, Authorization},
    WebhookKind::{self, FailOpen, Mutating, Validating},
};

use self::{
    Expected::{AllOf, AnyOf, Cause, Detail, NoImpact, OneInstance, SeatsHeldByWebhook},
    Fault::{
        CpuQuota, FewSeats, NoisyNeighbour, PausedEtcd, SlowEtcd, SlowFilter, SlowNetwork,
        SlowPolicy, SlowWebhook, StartsAfter, StarvedReplica,
    },
    Load::{Gets, Lists, Puts, TenantGets, TenantPuts},
    Scenario::{Example, Incident, Search},
};

/// A search with a constant delay fails at its first step. A search with a limited throughput, a quota or few seats
/// finds a capacity.
#[rustfmt::skip]
pub(super) const CASES: &[Case] = &[
    case("webhook",             Incident(Puts, 20),       &[SlowWebhook(Validating, ms(300))],                       Cause(Webhook)),
    case("webhook",             Search(Puts, 40),         &[SlowWebhook(Validating, Throughput(70.0))],              Cause(Webhook)),
    case("mutating-webhook",    Incident(Puts, 20),       &[SlowWebhook(Mutating, ms(100))],                         Cause(Webhook)),
    case("mutating-webhook",    Search(Puts, 20),         &[SlowWebhook(Mutating, ms(1000))],                        Cause(Webhook)),
    case("seats",               Incident(TenantGets, 20), &[FewSeats, SlowWebhook(Validating, ms(100)), NoisyNeighbour], Cause(ApfQueue)),
    case("seats",               Search(TenantPuts, 40),   &[FewSeats, SlowWebhook(Validating, ms(40))],              Cause(ApfQueue)),
    case("etcd",                Incident(Gets, 20),       &[SlowEtcd(ms(100))],                                      Cause(Etcd)),
    case("etcd",                Search(Gets, 40),         &[SlowEtcd(Throughput(50e3))],                             Cause(Etcd)),
    case("etcd-lists",          Incident(Lists, 20),      &[SlowEtcd(ms(100))],                                      Cause(Etcd)),
    case("etcd-lists",          Search(Lists, 20),        &[SlowEtcd(ms(300))],                                      Cause(Etcd)),
    case("network",             Incident(Gets, 20),       &[SlowNetwork(ms(150))],                                   Cause(Network)),
    case("network",             Search(Lists, 40),        &[SlowNetwork(Throughput(5e6))],                           Cause(Network)),
    case("cpu-quota",           Incident(Lists, 30),      &[CpuQuota(0.12)],                                         Cause(ApiServer)),
    case("cpu-quota",           Search(Lists, 30),        &[CpuQuota(0.3)],                                          Cause(ApiServer)),
    case("sick-server",         Incident(Lists, 40),      &[StarvedReplica(0.07)],                                   OneInstance),
    case("sick-server",         Search(Lists, 40),        &[StarvedReplica(0.2)],                                    OneInstance),
    case("two-causes",          Incident(Puts, 20),       &[SlowWebhook(Validating, ms(200)), SlowNetwork(ms(150))], AllOf(&[Network, Webhook])),
    case("two-causes",          Search(Gets, 20),         &[SlowEtcd(ms(150)), SlowNetwork(ms(200))],                AllOf(&[Network, Etcd])),
    case("nothing",             Incident(Puts, 20),       &[],                                                       NoImpact),
    case("nothing",             Search(Lists, 100),       &[],                                                       AnyOf(&[Client, Etcd, ApiServer])),
    case("late-network",        Incident(Gets, 20),       &[StartsAfter(2), SlowNetwork(ms(300))],                       Cause(Network)),
    case("paused-etcd",         Incident(Gets, 20),       &[StartsAfter(5), PausedEtcd],                                 Cause(Etcd)),
    case("fail-open",           Incident(Puts, 10),       &[SlowWebhook(FailOpen, ms(2000))],                            Detail(Webhook, "failed open")),
    case("admission-policy",    Incident(Puts, 8),        &[SlowPolicy],                                                 Detail(ApiServer, "in admission policies")),
    case("authentication",      Incident(Gets, 20),       &[SlowFilter(Authentication, ms(4000))],                       Detail(ApiServer, "in authentication")),
    case("authorization",       Incident(Gets, 20),       &[SlowFilter(Authorization, ms(300))],                         Detail(ApiServer, "in authorization")),
    case("authorization",       Search(Gets, 20),         &[SlowFilter(Authorization, ms(400))],                         Detail(ApiServer, "in authorization")),
    case("audit",               Incident(Gets, 20),       &[SlowFilter(Audit(&["RequestReceived"]), ms(300))],           Detail(ApiServer, "in audit")),
    case("audit",               Search(Gets, 40),         &[SlowFilter(Audit(&[]), Throughput(140.0))],                  Detail(ApiServer, "in audit")),
    case("noisy-neighbour-20",  Example { file: "noisy-neighbour.yaml", seats: 20 },  &[], NOISY_NEIGHBOUR),
    case("own-level-20",        Example { file: "own-level.yaml", seats: 20 },        &[], OWN_LEVEL),
    case("noisy-neighbour-100", Example { file: "noisy-neighbour.yaml", seats: 100 }, &[], NOISY_NEIGHBOUR),
    case("own-level-100",       Example { file: "own-level.yaml", seats: 100 },       &[], OWN_LEVEL),
];

const NOISY_NEIGHBOUR: Expected = SeatsHeldByWebhook {
    load: "reads of the quiet tenant",
    protected_load: None,
};
const OWN_LEVEL: Expected = SeatsHeldByWebhook {
    load: "reads in the shared level",
    protected_load: Some("reads in a level of their own"),
};

pub(super) struct Case {
    pub(super) cause: &'static str,
    pub(super) scenario: Scenario,
    pub(super) faults: &'static [Fault],
    pub(super) expected: Expected,
}

impl Case {
    /// The seats and the webhook that the API server must be started with.
    pub(super) fn server_flags(&self) -> (Option<u32>, Option<Filter>) {
        let filter = self.faults.iter().find_map(|fault| match fault {
            SlowFilter(filter, _) => Some(*filter),
            _ => None,
        });
        (self.scenario.server_seats(), filter)
    }
}

const fn case(
    cause: &'static str,
    scenario: Scenario,
    faults: &'static [Fault],
    expected: Expected,
) -> Case {
    Case {
        cause,
        scenario,
        faults,
        expected,
    }
}

const fn ms(milliseconds: u64) -> Delay {
    Delay::Constant(Duration::from_millis(milliseconds))
}

/// Returns the distinct causes of the cases.
pub(super) fn causes() -> Vec<&'static str> {
    let mut causes: Vec<_> = CASES.iter().map(|case| case.cause).collect();
    causes.dedup();
    causes
}

#[derive(Clone, Copy)]
pub(super) enum Scenario {
    /// An incident with one measured load at this rate. The faults are active only during the incident.
    Incident(Load, u32),
    /// A search that starts at this rate. The faults are active throughout.
    Search(Load, u32),
    /// An unchanged file from `examples/incidents`, on a server with this total number of seats.
    Example { file: &'static str, seats: u32 },
}

impl Scenario {
    pub(super) fn mode(self) -> Mode {
        match self {
            Incident(..) | Example { .. } => Mode::Incident,
            Search(..) => Mode::Search,
        }
    }

    /// The total number of seats that the API server must have, unless it is the default.
    fn server_seats(self) -> Option<u32> {
        match self {
            Example { seats, .. } => Some(seats),
            Incident(..) | Search(..) => None,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Mode {
    Incident,
    Search,
}

impl Mode {
    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::Incident => "incident",
            Self::Search => "search",
        }
    }
}

/// Requests for ConfigMaps. Reads are consistent. The tenant, unlike the administrator, is subject to APF.
#[derive(Clone, Copy)]
pub(super) enum Load {
    Gets,
    Lists,
    Puts,
    TenantGets,
    TenantPuts,
}

impl Load {
    pub(super) fn is_tenant(self) -> bool {
        matches!(self, TenantGets | TenantPuts)
    }
}

#[derive(Clone, Copy)]
pub(super) enum Fault {
    /// A webhook for all writes that kperf-host does not serve.
    SlowWebhook(WebhookKind, Delay),
    /// A webhook for authentication, authorization or audit.
    SlowFilter(Filter, Delay),
    /// An expensive CEL expression for all updates.
    SlowPolicy,
    /// etcd's process is stopped.
    PausedEtcd,
    /// The other faults begin this many seconds after the incident.
    StartsAfter(u64),
    /// A proxy between the API server and etcd.
    SlowEtcd(Delay),
    /// A proxy in front of the API server.
    SlowNetwork(Delay),
    /// The tenant and its neighbour share a priority level with three seats.
    FewSeats,
    /// The tenant's neighbour writes in a closed loop.
    NoisyNeighbour,
    /// The API server is limited to this many cores.
    CpuQuota(f64),
    /// One of two API servers behind a load balancer is limited to this many cores.
    StarvedReplica(f64),
}

#[derive(Clone, Copy)]
pub(super) enum Expected {
    /// This component is named as the cause.
    Cause(Component),
    /// This component is named as the cause, and the conclusion has this text and does not blame the CPU instead.
    Detail(Component, &'static str),
    /// One of these components is named as the cause.
    AnyOf(&'static [Component]),
    /// Exactly these components are the contributors.
    AllOf(&'static [Component]),
    /// The API server is named as the cause, and a finding reports that only one instance was affected.
    OneInstance,
    /// No load is degraded.
    NoImpact,
    /// The APF queue is named as the cause for `load`, the conclusion names the webhook, and `protected_load` is not
    /// degraded.
    SeatsHeldByWebhook {
        load: &'static str,
        protected_load: Option<&'static str>,
    },
}

impl Expected {
    /// The components that may be named as the cause.
    pub(super) fn components(&self) -> &[Component] {
        match self {
            Cause(component) | Detail(component, _) => std::slice::from_ref(component),
            AnyOf(components) | AllOf(components) => components,
            OneInstance => &[ApiServer],
            NoImpact => &[],
            SeatsHeldByWebhook { .. } => &[ApfQueue],
        }
    }
}
