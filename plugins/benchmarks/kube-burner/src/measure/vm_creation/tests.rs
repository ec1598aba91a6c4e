use super::*;

#[test]
fn vmi_latency_starts_at_vm_creation() {
    let created = |name: &str, received_ns: u64, exact: bool| ObjectRecord {
        namespace: "n".to_owned(),
        name: name.to_owned(),
        uid: String::new(),
        earliest_start_ns: 0,
        sent_ns: 0,
        response_ns: 0,
        timestamps: vec![Timestamp {
            exact,
            ..Timestamp::at(received_ns)
        }],
        captures: Vec::new(),
    };
    let mut times = VmCreationTimes::default();
    for vm in [
        created("a", 5, true),
        created("a", 50, true),
        ObjectRecord {
            sent_ns: 1,
            ..created("old", 2, false)
        },
    ] {
        times.add(vm, 3);
    }
    let start = |name: &str, received_ns: u64| {
        let instance = created(name, received_ns, true);
        let start = times.start_time(&instance, name.to_owned());
        start.unwrap().received_ns
    };
    assert_eq!((start("a", 8), start("a", 58)), (5, 50));
    assert_eq!((start("old", 8), start("alone", 8)), (8, 8));
}
