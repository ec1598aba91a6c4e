use super::*;

#[test]
fn equal_strings_share_one_allocation() {
    let mut interner = Interner::new(1000);
    let a = interner.intern("node-1").unwrap();
    assert!(Arc::ptr_eq(&a, &interner.intern("node-1").unwrap()));
    assert!(!Arc::ptr_eq(&a, &interner.intern("node-2").unwrap()));
}

#[test]
fn evicts_unreferenced_strings() {
    let mut interner = Interner::new(usize::MAX);
    let retained = interner.intern("retained").unwrap();
    for i in 0..100_000 {
        interner.intern(&i.to_string()).unwrap();
    }
    assert!(interner.strings.len() <= SWEEP_STEP);
    assert!(Arc::ptr_eq(
        &retained,
        &interner.intern("retained").unwrap()
    ));
}

#[test]
fn rejects_new_strings_once_total_size_limit_is_reached() {
    let mut interner = Interner::new(10);
    let held = interner.intern("12345678").unwrap();
    assert_eq!(interner.intern("abc"), None);
    assert!(interner.intern("ab").is_some());
    assert_eq!(interner.intern("12345678"), Some(held));
}

#[test]
fn full_set_is_swept_a_few_strings_at_a_time() {
    let mut interner = Interner::new(4000);
    let held: Vec<_> = (1000..2000)
        .map(|i| interner.intern(&i.to_string()).unwrap())
        .collect();
    assert_eq!(interner.intern("next"), None);
    drop(held);
    assert!(interner.intern("next").is_some());
    assert_eq!(interner.strings.len(), 1000 - SWEEP_STEP + 1);
    assert_eq!(interner.bytes, 4 * interner.strings.len());
}

#[test]
fn hash_collision_does_not_return_another_string() {
    let mut interner = Interner::new(100);
    let older = interner.intern("older").unwrap();
    interner.strings = BTreeMap::from([(interner.hasher.hash_one("new"), Arc::clone(&older))]);
    assert_eq!(interner.intern("new").as_deref(), Some("new"));
    assert_eq!(interner.bytes, "new".len());
}
