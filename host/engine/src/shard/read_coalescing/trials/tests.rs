use super::*;

/// A load with 100 requests in flight, and a planted effect of the pause.
#[derive(Clone, Copy)]
struct Load {
    cpu_ratio: f64,
    throughput_ratio: f64,
    responses_per_wait: u64,
    is_closed_loop: bool,
    /// The machine's speed varies by up to this fraction, for 500 responses at a time.
    noise: f64,
    /// The share of the waits that also receive a large LIST.
    lists: f64,
}

const SATURATED_SERVER: Load = Load {
    cpu_ratio: 0.6,
    throughput_ratio: 1.15,
    responses_per_wait: 10,
    is_closed_loop: true,
    noise: 0.0,
    lists: 0.0,
};
const IDLE_SERVER: Load = Load {
    throughput_ratio: 0.94,
    ..SATURATED_SERVER
};

/// Runs the loads in order, and returns the share of the last load's waits that had a pause.
fn paused_share(loads: &[Load]) -> f64 {
    const WAITS: u64 = 200_000;
    let mut trials = Trials::default();
    let (mut wall, mut cpu) = (Duration::ZERO, Duration::ZERO);
    let mut paused = 0;
    for load in loads {
        paused = 0;
        for wait in 0..WAITS {
            let pauses = trials.should_pause(100, load.is_closed_loop, || Clocks { wall, cpu });
            paused += u64::from(pauses);
            let random = kperf_splitmix::mix64(wait * load.responses_per_wait / 500) as f64
                / u64::MAX as f64;
            let time = Duration::from_micros(100).mul_f64(1.0 + load.noise * (2.0 * random - 1.0));
            wall += time.div_f64(if pauses { load.throughput_ratio } else { 1.0 });
            cpu += time.mul_f64(if pauses { load.cpu_ratio } else { 1.0 }) / 2;
            if (kperf_splitmix::mix64(wait) as f64) < load.lists * u64::MAX as f64 {
                trials.on_read(1 << 20);
            }
            for _ in 0..load.responses_per_wait {
                trials.on_read(200);
                trials.on_response();
            }
        }
    }
    paused as f64 / WAITS as f64
}

#[test]
fn pauses_if_that_saves_cpu_time_and_keeps_the_throughput() {
    assert!(paused_share(&[SATURATED_SERVER]) > 0.99);
}

#[test]
fn stops_pausing_if_that_costs_cpu_time_or_throughput() {
    let costly = Load {
        cpu_ratio: 1.05,
        ..SATURATED_SERVER
    };
    assert!(paused_share(&[costly]) < 0.01);
    assert!(paused_share(&[IDLE_SERVER]) < 0.01);
}

#[test]
fn ignores_a_loss_of_throughput_that_the_pause_cannot_cause() {
    let open_loop = Load {
        is_closed_loop: false,
        ..IDLE_SERVER
    };
    assert!(paused_share(&[open_loop]) > 0.99);
    let small_batches = Load {
        responses_per_wait: 5,
        ..IDLE_SERVER
    };
    assert!(paused_share(&[small_batches]) > 0.99);
}

#[test]
fn follows_a_changing_server() {
    assert!(paused_share(&[SATURATED_SERVER, IDLE_SERVER]) < 0.15);
    assert!(paused_share(&[IDLE_SERVER, SATURATED_SERVER]) > 0.85);
}

#[test]
fn loses_at_most_three_percent_of_the_throughput_on_a_noisy_machine() {
    let share = |load| {
        paused_share(&[Load {
            noise: 0.15,
            ..load
        }])
    };
    assert!(share(SATURATED_SERVER) > 0.9);
    assert!(share(IDLE_SERVER) * (1.0 - IDLE_SERVER.throughput_ratio) < 0.03);
}

#[test]
fn occasional_large_responses_do_not_decide_a_trial() {
    let share = |load| {
        paused_share(&[Load {
            lists: 0.01,
            ..load
        }])
    };
    assert!(share(SATURATED_SERVER) > 0.95);
    assert!(share(IDLE_SERVER) < 0.1);
}
