use super::*;

#[test]
fn equal_texts_are_one() {
    let mut interner = Interner::new(1000);
    let a = interner.get("node-1").unwrap();
    assert!(Arc::ptr_eq(&a, &interner.get("node-1").unwrap()));
    assert!(!Arc::ptr_eq(&a, &interner.get("node-2").unwrap()));
}

#[test]
fn what_nobody_holds_is_forgotten() {
    let mut interner = Interner::new(usize::MAX);
    let kept = interner.get("retained").unwrap();
    for i in 0..100_000 {
        interner.get(&i.to_string()).unwrap();
    }
    assert!(interner.texts.len() <= FIRST_SWEEP + 1);
    assert!(Arc::ptr_eq(&kept, &interner.get("retained").unwrap()));
}

#[test]
fn full_is_full() {
    let mut interner = Interner::new(10);
    let held = interner.get("12345678").unwrap();
    assert_eq!(interner.get("abc"), None);
    assert!(interner.get("ab").is_some());
    assert_eq!(interner.get("12345678"), Some(held));
}
