//! A widget has a finalizer that only the deletion of its CRD or namespace can complete. That deletion precedes
//! the one of the object that the finalizer needs, unless another finalizer makes the order ambiguous.

use super::*;

const WIDGETS: &str = "widgets.example.io";
const ISSUERS: &str = "issuers.example.io";
const ROLES: &str = "roles.rbac.authorization.k8s.io";

/// Why the cleanup cannot remove the widget directly.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Obstacle {
    DeniedDeletion,
    DeniedList,
    Recreation,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Container {
    Crd,
    /// With the kind of an unrelated object in it, which is the oldest object of the run.
    Namespace(Option<&'static str>),
}

#[derive(Clone, Copy, Debug)]
struct Scenario {
    obstacle: Obstacle,
    container: Container,
    needed_kind: &'static str,
    /// Where the deletion of the needed object starts another finalizer.
    needed_finalizers: FinalizerLocation,
    is_needed_newer: bool,
}

impl Scenario {
    fn all() -> Vec<Self> {
        use FinalizerLocation::{None as Nowhere, OnDependents, OnUnrecordedObjects};
        use Obstacle::{DeniedDeletion, DeniedList, Recreation};
        let contents = [None, Some("pods"), Some(ROLES)].map(Container::Namespace);
        let mut scenarios = Vec::new();
        for obstacle in [DeniedDeletion, DeniedList, Recreation] {
            for container in contents.into_iter().chain([Container::Crd]) {
                for needed_kind in ["secrets", "configmaps", "services", ISSUERS] {
                    for needed_finalizers in [Nowhere, OnDependents, OnUnrecordedObjects] {
                        scenarios.extend([false, true].map(|is_needed_newer| Self {
                            obstacle,
                            container,
                            needed_kind,
                            needed_finalizers,
                            is_needed_newer,
                        }));
                    }
                }
            }
        }
        scenarios
    }

    /// Returns whether the deletion of the needed object starts a finalizer that may need the container in turn. The
    /// cleanup cannot see which of the two depends on the other.
    fn is_ambiguous(self) -> bool {
        if self.needed_finalizers == FinalizerLocation::None {
            // The operator in the namespace may have to finalize the unlisted dependents of a custom resource.
            return self.needed_kind == ISSUERS
                && self.container == Container::Namespace(Some(ROLES))
                && self.obstacle != Obstacle::DeniedDeletion;
        }
        let may_have_contents = match self.container {
            Container::Crd => false,
            Container::Namespace(other) => {
                other.is_some() || self.obstacle != Obstacle::DeniedDeletion
            }
        };
        let is_due_before_widget = self.is_needed_newer
            && self.needed_finalizers == FinalizerLocation::OnUnrecordedObjects
            && self.obstacle != Obstacle::DeniedList;
        may_have_contents || is_due_before_widget || self.needed_kind != "secrets"
    }

    fn set_up(self) -> (Inventory, Containers) {
        let mut inventory = Inventory::default();
        let mut containers = Containers::default();
        let widget_namespace = match self.container {
            Container::Crd => {
                add(&mut inventory, CRDS, json!({"name": WIDGETS}), 0);
                containers.definitions.insert(WIDGETS.to_owned());
                "existing"
            }
            Container::Namespace(other) => {
                add(&mut inventory, "namespaces", json!({"name": "mine"}), 0);
                containers.namespaces.insert("mine".to_owned());
                if let Some(other) = other {
                    add(
                        &mut inventory,
                        other,
                        json!({"name": "other", "namespace": "mine"}),
                        1,
                    );
                }
                "mine"
            }
        };
        if self.obstacle == Obstacle::DeniedList {
            inventory.unsearched_containers = containers.clone();
        } else {
            add(&mut inventory, WIDGETS, held("widget", widget_namespace), 3);
        }
        let mut needed = held("needed", "existing");
        if self.needed_finalizers != FinalizerLocation::OnUnrecordedObjects {
            needed["finalizers"].take();
        }
        let position = if self.is_needed_newer { 4 } else { 2 };
        add(&mut inventory, self.needed_kind, needed, position);
        if self.needed_finalizers == FinalizerLocation::OnDependents {
            add_dependent_of(&mut inventory, "needed");
        }
        (inventory, containers)
    }

    /// Returns whether the container is deleted before the needed object.
    fn is_order_safe(self) -> bool {
        let (mut inventory, containers) = self.set_up();
        let now = Instant::now();
        let mut order = DeletionOrder::new(Arc::new(containers), now + STALL_TIMEOUT);
        let mut generation = 0;
        loop {
            let batch = match order.next_step(&inventory, now) {
                Step::Delete(batch) => batch,
                Step::Relist | Step::Refresh => continue,
                step => panic!("{self:?}: {step:?}"),
            };
            let name = batch.resource.to_string();
            if Stage::of(&batch.resource) != Stage::Objects || name == self.needed_kind {
                return name != self.needed_kind;
            } else if name != WIDGETS {
                listing(&mut inventory, &name).owned.clear();
            } else if self.obstacle == Obstacle::DeniedDeletion {
                deny_deletion(&mut inventory, WIDGETS);
            } else {
                generation += 1;
                let widget = listing(&mut inventory, WIDGETS).owned.get_mut("widget");
                widget.unwrap().uid = format!("widget-{generation}");
            }
        }
    }
}

#[test]
fn container_precedes_the_object_that_its_finalizer_needs() {
    let mut scenarios = Scenario::all();
    scenarios.retain(|scenario| !scenario.is_ambiguous());
    assert_eq!(scenarios.len(), 105);
    scenarios.retain(|scenario| !scenario.is_order_safe());
    assert!(scenarios.is_empty(), "{scenarios:#?}");
}
