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
    assert!(interner.strings.len() <= MIN_SWEEP_THRESHOLD + 1);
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
