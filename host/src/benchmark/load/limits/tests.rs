use super::*;

fn own(conns: u32, clients: u32) -> Senders {
    Senders::Own { conns, clients }
}

#[test]
fn loads_share_what_there_is() {
    let room = LoadLimits::default();
    let half = room.take("a", 1, own(MAX_CONNS / 2, 10)).unwrap();
    for (runners, conns, clients, said) in [
        (1, MAX_CONNS, 1, "concurrent connections"),
        (u32::MAX, 1, 1, "runners in one load"),
        (1, 1, u32::MAX, "concurrent clients"),
        (1, u32::MAX, 1, "concurrent connections"),
    ] {
        let error = room.take("b", runners, own(conns, clients)).unwrap_err();
        assert_eq!(error.code, "invalid");
        assert!(error.message.contains(said), "{}", error.message);
    }
    drop(half);
    room.take("b", 1, own(MAX_CONNS, 1)).unwrap();
    let all: Vec<_> = (0..MAX_LOADS)
        .map(|_| room.take("c", 1, own(1, 1)))
        .collect();
    assert!(all.iter().all(Result::is_ok));
    assert!(room.take("c", 1, own(1, 1)).is_err());
    assert!(room.take("c", 1, Senders::Pods).is_err());
}

#[test]
fn runners_are_counted_and_processes_of_this_machine_are_few() {
    let room = LoadLimits::default();
    let some = room.take("a", 60, Senders::Processes).unwrap();
    let error = room.take("b", 5, Senders::Processes).unwrap_err();
    assert_eq!(
        error.message,
        "load `b`: 65 concurrent local runner processes exceed the limit of 64"
    );
    drop(some);
    room.take("b", 64, Senders::Processes).unwrap();
    let pods = room.take("c", 9_999, Senders::Pods).unwrap();
    assert!(room.take("d", 2, Senders::Pods).is_err());
    drop(pods);
    assert!(room.take("d", 10_001, Senders::Pods).is_err());
    room.take("d", 10_000, Senders::Pods).unwrap();
}
