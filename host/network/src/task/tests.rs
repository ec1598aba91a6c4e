use super::*;

#[test]
fn task_state_never_moves_backwards_or_leaves_terminal_state() {
    for from in TaskState::ALL {
        for to in TaskState::ALL {
            let next = from.advanced_to(to);
            assert!(next >= from);
            if from.is_final() {
                assert_eq!(next, from);
            }
        }
    }
}

#[test]
fn state_numbers_round_trip_and_unknown_number_maps_to_unspecified() {
    for (number, state) in (0..).zip(TaskState::ALL) {
        assert_eq!(state.number(), number);
        assert_eq!(TaskState::from_number(number), state);
    }
    assert_eq!(TaskState::from_number(99), TaskState::Unspecified);
    assert_eq!(TaskState::from_number(-1), TaskState::Unspecified);
}
