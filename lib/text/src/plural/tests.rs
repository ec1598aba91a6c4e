use super::*;

#[test]
fn uses_singular_only_for_one() {
    assert_eq!(count(0_usize, "pod"), "0 pods");
    assert_eq!(count(1_u64, "pod"), "1 pod");
    assert_eq!(count(11_i32, "pod"), "11 pods");
    let retries = [1_u32, 2]
        .each_ref()
        .map(|number| count_as(number, "retry", "retries"));
    assert_eq!(retries, ["1 retry", "2 retries"]);
}
