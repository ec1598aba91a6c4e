//! The random scenarios of the model test.

use kperf_splitmix::SplitMix64;

const SUPPORT_KINDS: [&str; 3] = ["Secret", "ServiceAccount", "ConfigMap"];
const CUSTOM_KINDS: [&str; 4] = ["Alpha", "Beta", "Gamma", "Delta"];
pub(super) const RUN_NAMESPACE: &str = "mine";
pub(super) const EXISTING_NAMESPACE: &str = "ns-0";

#[derive(Debug)]
pub(super) struct Scenario {
    pub(super) seed: u64,
    /// In the order of their creation. Each group has its own kind.
    pub(super) groups: Vec<Group>,
    /// False for `cleanup --run`.
    pub(super) has_record: bool,
    pub(super) fault: Fault,
    /// The index of a group whose CRD is of the run, but also has a foreign object.
    pub(super) shared_crd: Option<usize>,
}

#[derive(Debug)]
pub(super) struct Group {
    pub(super) kind: &'static str,
    pub(super) count: u64,
    pub(super) namespace: &'static str,
    pub(super) creator: Creator,
    pub(super) is_crd_of_run: bool,
    pub(super) finalizer: Option<Finalizer>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Creator {
    Setup,
    Benchmark,
    /// Without a label or a record, so only in the run's namespace.
    Load,
}

/// Completes once the groups in `waits_for` are gone, provided that those in `needs` still exist.
#[derive(Debug)]
pub(super) struct Finalizer {
    pub(super) needs: Vec<usize>,
    pub(super) waits_for: Vec<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    None,
    TransientErrors,
    DeadController,
    /// With the index of the group.
    ForbiddenList(usize),
    ForbiddenDeletion(usize),
}

impl Scenario {
    pub(super) fn new(seed: u64) -> Self {
        let random = &mut SplitMix64::new(seed);
        let mut groups = Vec::new();
        for kind in SUPPORT_KINDS.into_iter().chain(CUSTOM_KINDS) {
            if random.below(4) > 0 || kind == "Alpha" {
                let position = random.below(groups.len() as u64 + 1) as usize;
                groups.insert(position, Group::new(kind, random));
            }
        }
        groups.sort_by_key(|group| group.creator);
        for index in 0..groups.len() {
            if !groups[index].is_support() && random.below(3) > 0 {
                groups[index].finalizer = Some(Finalizer::new(&groups, index, random));
            }
        }
        let victim = random.below(groups.len() as u64) as usize;
        let fault = match random.below(8) {
            0 => Fault::TransientErrors,
            1 => Fault::DeadController,
            2 => Fault::ForbiddenList(victim),
            3 => Fault::ForbiddenDeletion(victim),
            _ => Fault::None,
        };
        let has_record = random.below(2) == 0;
        let is_shared =
            random.below(2) == 0 && matches!(fault, Fault::None | Fault::TransientErrors);
        let shared_crd = groups
            .iter()
            .position(|group| is_shared && group.is_crd_of_run);
        Self {
            seed,
            groups,
            has_record,
            fault,
            shared_crd,
        }
    }

    pub(super) fn is_healthy(&self) -> bool {
        matches!(self.fault, Fault::None | Fault::TransientErrors)
    }

    /// Returns whether only the deletion of its CRD or namespace can remove a group.
    pub(super) fn is_inaccessible(&self, index: usize) -> bool {
        [Fault::ForbiddenList(index), Fault::ForbiddenDeletion(index)].contains(&self.fault)
    }

    /// The manual's exclusion: `cleanup --run` only warns about a namespaced kind that it cannot list.
    pub(super) fn is_undetectable(&self, index: usize) -> bool {
        let group = &self.groups[index];
        self.fault == Fault::ForbiddenList(index)
            && !self.has_record
            && group.namespace == EXISTING_NAMESPACE
            && !group.is_crd_of_run
    }
}

impl Group {
    fn new(kind: &'static str, random: &mut SplitMix64) -> Self {
        let is_support = SUPPORT_KINDS.contains(&kind);
        let creator = match random.below(4) {
            0 if !is_support => Creator::Benchmark,
            1 if !is_support => Creator::Load,
            _ => Creator::Setup,
        };
        let is_in_run_namespace = creator == Creator::Load || random.below(2) == 0;
        Self {
            kind,
            count: 1 + random.below(3),
            namespace: if is_in_run_namespace {
                RUN_NAMESPACE
            } else {
                EXISTING_NAMESPACE
            },
            creator,
            is_crd_of_run: !is_support && random.below(2) == 0,
            finalizer: None,
        }
    }

    pub(super) fn is_support(&self) -> bool {
        SUPPORT_KINDS.contains(&self.kind)
    }

    pub(super) fn api_version(&self) -> &'static str {
        if self.is_support() {
            "v1"
        } else {
            "example.io/v1"
        }
    }

    pub(super) fn plural(&self) -> String {
        format!("{}s", self.kind.to_lowercase())
    }
}

impl Finalizer {
    fn new(groups: &[Group], own_index: usize, random: &mut SplitMix64) -> Self {
        let others = (0..groups.len()).filter(|&index| index != own_index && random.below(2) == 0);
        let (needs, waits_for) =
            others.partition(|&index| index < own_index || groups[index].is_support());
        Self { needs, waits_for }
    }
}
