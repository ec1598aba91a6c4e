use kperf_sdk::benchmark::prelude::*;

use super::{
    Outcome::{
        Expired, Failed, HeldBeforeUpdate, Reached, Rejected, SameGeneration, TimedOut, Vanished,
    },
    State::{InFlight, Queued, Resting, Waiting},
    Write::{Create, Delete, Update},
    *,
};
use crate::{file::OperatorFile, watch::CheckId};

const SENT_NS: u64 = 100;
const EVENT_NS: u64 = 200;
const CHILD_EVENT_NS: u64 = 300;
const EVENT_TIME: EventTime = EventTime {
    at_ns: EVENT_NS,
    is_exact: true,
};

/// What the object in a watch event shows.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Status {
    /// The milestone before `ready`.
    Scheduled,
    Ready,
    Updated,
    Broken,
    Gone,
}

#[derive(Clone, Copy, Debug)]
enum Input {
    Due,
    Sent,
    Accept {
        generation: u64,
    },
    Reject,
    Event(&'static [Status]),
    /// An event that arrived before the current write was sent.
    EarlyEvent(&'static [Status]),
    /// An event of a child of `gone`, with its UID.
    Child(&'static str, &'static [Status]),
    /// The population has decided the outcome, without an event.
    Timeout,
}

use Input::{Accept, Child, Due, EarlyEvent, Event, Reject, Sent, Timeout};
use Status::{Broken, Gone, Ready, Scheduled, Updated};

type Position = (Write, State);
/// The position, the input, the outcome of the write, and the next position unless the object has ended.
type Transition = (Position, Input, Option<Outcome>, Option<Position>);

fn class(keys: &Value) -> Class {
    let mut file = json!({
        "operator": "test",
        "manifest": {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "pod-$index"}},
        "milestones": [{"name": "scheduled", "condition": "PodScheduled"}],
        "ready": {"condition": "Ready"},
        "failed": {"field": "/status/phase", "equals": "Failed"},
    });
    for (key, value) in keys.as_object().unwrap() {
        file[key] = value.clone();
    }
    let file: OperatorFile = serde_json::from_value(file).unwrap();
    let context = RunContext {
        run_id: "test".to_owned(),
        seed: 1,
        start_unix_us: 0,
        dry_run: false,
        labels: Vec::new(),
    };
    Class::parse(&context, &file.top_level_class(), &str::to_owned).unwrap()
}

fn class_without_update() -> Class {
    class(&json!({}))
}

/// An update ends when `observedGeneration` has caught up.
fn class_with_generation() -> Class {
    class(&json!({"update": {"spec": {"size": 2}}}))
}

/// An update ends when `updated` holds.
fn class_with_update_goal() -> Class {
    class(
        &json!({"update": {"spec": {"size": 2}}, "updated": {"field": "/status/size", "equals": 2}}),
    )
}

fn class_with_ttl() -> Class {
    let spec = json!({"ttlSecondsAfterFinished": 0});
    class(
        &json!({"manifest": {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "job-$index"}, "spec": spec}}),
    )
}

fn class_with_suspension() -> Class {
    class(&json!({"update": {"spec": {"suspend": true}}, "readyAfterUpdate": false}))
}

fn class_with_children() -> Class {
    class(&json!({
        "manifest": {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"generateName": "job-"}},
        "gone": {"child": {"apiVersion": "v1", "kind": "Pod"}},
    }))
}

fn checks(class: &Class, status: Status) -> Vec<CheckId> {
    let goal = match (status, class.update.as_ref().map(|update| &update.end)) {
        (Scheduled, _) => &class.milestones[0].goal,
        (Ready, _) => class.ready(),
        (Broken, _) => &class.failures[0],
        (Updated, Some(UpdateEnd::Goal(updated))) => updated,
        (Updated, Some(UpdateEnd::Generation { label, .. })) => return vec![*label],
        (Updated, None) | (Gone, _) => return Vec::new(),
    };
    let tests = goal.state.tests().into_iter();
    tests.map(|test| test.check_id).collect()
}

fn observation(class: &Class, statuses: &[Status], received_ns: u64) -> Observation {
    let satisfied = Vec::from_iter(statuses.iter().flat_map(|status| checks(class, *status)));
    let mut observation = Observation::satisfying(&satisfied, received_ns);
    observation.event.deleted = statuses.contains(&Gone);
    observation
}

/// Applies an input as the population does. Returns the outcome, and the next position unless the object has ended.
fn apply(class: &Class, object: &mut Object, input: Input) -> (Option<Outcome>, Option<Position>) {
    let outcome = match input {
        Due => {
            object.on_due();
            None
        }
        Sent => {
            object.on_sent(SENT_NS);
            None
        }
        Accept { generation } => {
            let uid = "uid".to_owned();
            object.on_response(class, SENT_NS, Ok(WrittenObject { uid, generation }))
        }
        Reject => object.on_response(class, SENT_NS, Err("denied".to_owned())),
        Event(statuses) => object.on_event(class, observation(class, statuses, EVENT_NS)),
        EarlyEvent(statuses) => object.on_event(class, observation(class, statuses, SENT_NS - 1)),
        Child(uid, statuses) => {
            let mut observation = observation(class, statuses, CHILD_EVENT_NS);
            (observation.source, observation.event.uid) = (class.gone[0], uid.to_owned());
            object.on_event(class, observation)
        }
        Timeout => Some(TimedOut),
    };
    match outcome
        .as_ref()
        .map(|outcome| object.next_write(class, outcome))
    {
        Some(None) => return (outcome, None),
        Some(Some(next)) => object.rest_before(next),
        None => {}
    }
    (outcome, Some((object.write, object.state)))
}

/// Returns an object that a healthy controller has brought to a position.
fn object_at(class: &Class, position: Position) -> Object {
    let create = [Sent, Accept { generation: 1 }, Event(&[Ready])];
    let update = [
        Due,
        Sent,
        Accept { generation: 2 },
        Event(&[Ready, Updated]),
    ];
    let delete = [Due, Sent, Accept { generation: 0 }];
    let update = update.into_iter().filter(|_| class.update.is_some());
    let mut inputs = create.into_iter().chain(update).chain(delete);
    let mut object = Object::new((0, class), 0, Default::default(), None);
    while (object.write, object.state) != position {
        let input = inputs.next().expect("the position is reachable");
        apply(class, &mut object, input);
    }
    object
}

#[track_caller]
fn assert_transitions(new_class: fn() -> Class, transitions: &[Transition]) {
    for (position, input, outcome, next) in transitions {
        let class = new_class();
        let mut object = object_at(&class, *position);
        assert_eq!(
            apply(&class, &mut object, *input),
            (outcome.clone(), *next),
            "{input:?} at {position:?}"
        );
    }
}

#[test]
fn create_ends_when_the_object_is_ready_or_has_failed() {
    let rejected = Rejected("denied".to_owned());
    #[rustfmt::skip]
    let transitions = [
        ((Create, Queued),   Sent,                     None,                      Some((Create, InFlight))),
        ((Create, InFlight), Accept { generation: 1 }, None,                      Some((Create, Waiting))),
        ((Create, InFlight), Reject,                   Some(rejected),            None),
        ((Create, Waiting),  Event(&[Scheduled]),      None,                      Some((Create, Waiting))),
        ((Create, Waiting),  Event(&[Ready]),          Some(Reached(EVENT_TIME)), Some((Update, Resting))),
        ((Create, Waiting),  Event(&[Broken]),        Some(Failed(0)),           Some((Delete, Resting))),
        ((Create, Waiting),  Event(&[Ready, Broken]), Some(Failed(0)),           Some((Delete, Resting))),
        ((Create, Waiting),  Event(&[Broken, Gone]),  Some(Failed(0)),           Some((Delete, Resting))),
        ((Create, Waiting),  Event(&[Ready, Gone]),    Some(Vanished),            None),
        ((Create, Waiting),  Timeout,                  Some(TimedOut),            Some((Delete, Resting))),
    ];
    assert_transitions(class_with_generation, &transitions);
}

#[test]
fn delete_follows_create_without_an_update() {
    let (reached, next) = (Some(Reached(EVENT_TIME)), Some((Delete, Resting)));
    let transition = ((Create, Waiting), Event(&[Ready]), reached, next);
    assert_transitions(class_without_update, &[transition]);
}

#[test]
fn update_ends_when_the_object_is_reconciled_and_ready() {
    let rejected = Rejected("denied".to_owned());
    #[rustfmt::skip]
    let transitions = [
        ((Update, Resting),  Due,                               None,                      Some((Update, Queued))),
        ((Update, Resting),  Event(&[Broken]),                 None,                      Some((Update, Resting))),
        ((Update, Resting),  Event(&[Gone]),                    Some(Vanished),            None),
        ((Update, Queued),   Sent,                              None,                      Some((Update, InFlight))),
        ((Update, Queued),   Event(&[Gone]),                    Some(Vanished),            None),
        ((Update, InFlight), Accept { generation: 2 },          None,                      Some((Update, Waiting))),
        ((Update, InFlight), Reject,                            Some(rejected),            Some((Delete, Resting))),
        ((Update, Waiting),  Event(&[Ready]),                   None,                      Some((Update, Waiting))),
        ((Update, Waiting),  Event(&[Updated]),                 None,                      Some((Update, Waiting))),
        ((Update, Waiting),  Event(&[Ready, Updated]),          Some(Reached(EVENT_TIME)), Some((Delete, Resting))),
        ((Update, Waiting),  EarlyEvent(&[Ready, Updated]),     Some(HeldBeforeUpdate),    Some((Delete, Resting))),
        ((Update, Waiting),  Event(&[Ready, Updated, Broken]), Some(Failed(0)),           Some((Delete, Resting))),
        ((Update, Waiting),  Event(&[Ready, Updated, Gone]),    Some(Vanished),            None),
        ((Update, Waiting),  Timeout,                           Some(TimedOut),            Some((Delete, Resting))),
    ];
    assert_transitions(class_with_generation, &transitions);
    assert_transitions(class_with_update_goal, &transitions);
}

#[test]
fn update_must_raise_the_generation_unless_it_has_a_goal() {
    let (position, input) = ((Update, InFlight), Accept { generation: 1 });
    let ended = (
        position,
        input,
        Some(SameGeneration),
        Some((Delete, Resting)),
    );
    assert_transitions(class_with_generation, &[ended]);
    let waiting = (position, input, None, Some((Update, Waiting)));
    assert_transitions(class_with_update_goal, &[waiting]);
}

#[test]
fn update_is_not_measured_if_its_goal_already_holds() {
    let class = class_with_update_goal();
    let mut object = object_at(&class, (Update, Resting));
    for input in [Event(&[Ready, Updated]), Due, Sent] {
        assert_eq!(apply(&class, &mut object, input).0, None);
    }
    let (outcome, _) = apply(&class, &mut object, Accept { generation: 2 });
    assert_eq!(outcome, Some(HeldBeforeUpdate));
}

#[test]
fn delete_ends_when_the_object_is_gone() {
    let rejected = Rejected("denied".to_owned());
    #[rustfmt::skip]
    let transitions = [
        ((Delete, Resting),  Due,                      None,                      Some((Delete, Queued))),
        ((Delete, Resting),  Event(&[Gone]),           Some(Vanished),            None),
        ((Delete, Queued),   Sent,                     None,                      Some((Delete, InFlight))),
        ((Delete, InFlight), Accept { generation: 0 }, None,                      Some((Delete, Waiting))),
        ((Delete, InFlight), Reject,                   Some(rejected),            None),
        ((Delete, Waiting),  Event(&[Broken]),        None,                      Some((Delete, Waiting))),
        ((Delete, Waiting),  Event(&[Broken, Gone]),  Some(Reached(EVENT_TIME)), None),
        ((Delete, Waiting),  EarlyEvent(&[Gone]),      Some(Vanished),            None),
        ((Delete, Waiting),  Timeout,                  Some(TimedOut),            None),
    ];
    assert_transitions(class_without_update, &transitions);
    assert_transitions(class_with_generation, &transitions);
}

#[test]
fn milestones_count_after_readiness_but_not_after_a_failure() {
    for (first, expected) in [
        (Event(&[Ready]), [Some(EVENT_TIME); 2]),
        (Event(&[Ready, Broken]), [None; 2]),
    ] {
        let class = class_without_update();
        let mut object = object_at(&class, (Create, Waiting));
        apply(&class, &mut object, first);
        apply(&class, &mut object, Event(&[Scheduled]));
        assert_eq!(object.milestones, expected, "{first:?}");
    }
}

#[test]
fn event_is_deferred_until_the_response_or_the_timeout() {
    for (state, deadline_ns, is_exact, expected) in [
        (InFlight, None, true, true),
        (Waiting, None, true, false),
        (Waiting, Some(EVENT_NS), true, false),
        (Waiting, Some(EVENT_NS - 1), true, true),
        (Waiting, Some(EVENT_NS - 1), false, false),
        (Resting, Some(EVENT_NS - 1), true, false),
    ] {
        let class = class_without_update();
        let mut object = object_at(&class, (Delete, state));
        object.deadline_ns = deadline_ns;
        let mut observation = observation(&class, &[Gone], EVENT_NS);
        observation.event.exact = is_exact;
        let case = (state, deadline_ns, is_exact);
        assert_eq!(object.must_defer(&observation), expected, "{case:?}");
    }
}

#[test]
fn ttl_may_delete_an_object_that_has_finished() {
    #[rustfmt::skip]
    let transitions = [
        ((Create, Waiting), Event(&[Gone]),        Some(Vanished),            None),
        ((Create, Waiting), Event(&[Ready, Gone]), Some(Reached(EVENT_TIME)), Some((Delete, Resting))),
        ((Delete, Resting), Event(&[Gone]),        Some(Expired),             None),
        ((Delete, Queued),  Event(&[Gone]),        Some(Expired),             None),
        ((Delete, Waiting), EarlyEvent(&[Gone]),   Some(Expired),             None),
        ((Delete, Waiting), Event(&[Gone]),        Some(Reached(EVENT_TIME)), None),
    ];
    assert_transitions(class_with_ttl, &transitions);
}

#[test]
fn deletion_in_the_last_event_of_a_create_also_ends_the_next_write() {
    for (class, statuses, expected) in [
        (class_with_ttl(), &[Ready][..], None),
        (class_with_ttl(), &[Ready, Gone][..], Some(Expired)),
        (class_without_update(), &[Broken, Gone][..], Some(Vanished)),
    ] {
        let mut object = object_at(&class, (Create, Waiting));
        apply(&class, &mut object, Event(statuses));
        assert_eq!(object.premature_deletion(&class), expected, "{statuses:?}");
    }
}

#[test]
fn update_that_ends_readiness_needs_only_its_generation() {
    #[rustfmt::skip]
    let transitions = [
        ((Update, Waiting), Event(&[Ready]),           None,                      Some((Update, Waiting))),
        ((Update, Waiting), Event(&[Updated]),         Some(Reached(EVENT_TIME)), Some((Delete, Resting))),
        ((Update, Waiting), Event(&[Updated, Broken]), Some(Failed(0)),           Some((Delete, Resting))),
    ];
    assert_transitions(class_with_suspension, &transitions);
}

#[test]
fn delete_ends_with_the_last_of_the_object_and_its_children() {
    let (a, b, own) = (Child("a", &[]), Child("b", &[]), Event(&[Gone]));
    let (a_gone, b_gone) = (Child("a", &[Gone]), Child("b", &[Gone]));
    #[rustfmt::skip]
    let cases: [(&[Input], Option<u64>); 6] = [
        (&[own],                       Some(EVENT_NS)),
        (&[a, own],                    None),
        (&[a, a_gone],                 None),
        (&[a, b, own, a_gone],         None),
        (&[a, b, own, a_gone, b_gone], Some(CHILD_EVENT_NS)),
        (&[a, own, own, a_gone],       Some(CHILD_EVENT_NS)),
    ];
    for (inputs, end_ns) in cases {
        let class = class_with_children();
        let mut object = object_at(&class, (Delete, Waiting));
        let outcomes = inputs
            .iter()
            .filter_map(|input| apply(&class, &mut object, *input).0);
        let expected = end_ns.map(|at_ns| {
            Reached(EventTime {
                at_ns,
                is_exact: true,
            })
        });
        assert_eq!(
            Vec::from_iter(outcomes),
            Vec::from_iter(expected),
            "{inputs:?}"
        );
    }
}

#[test]
fn generated_name_is_known_before_any_further_write() {
    let class = class_with_children();
    let mut object = object_at(&class, (Create, Waiting));
    let mut of_child = observation(&class, &[], EVENT_NS);
    of_child.source = class.gone[0];
    assert!(object.must_defer(&of_child));
    assert_eq!(object.next_write(&class, &TimedOut), None);
    apply(&class, &mut object, Event(&[]));
    assert_eq!(object.name, "name");
    assert!(!object.must_defer(&of_child));
    assert_eq!(object.next_write(&class, &TimedOut), Some(Delete));
}
