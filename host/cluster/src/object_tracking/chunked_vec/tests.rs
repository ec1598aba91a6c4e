use super::*;

#[test]
fn matches_vec_across_chunk_boundaries() {
    let (mut chunked, mut expected) = (ChunkedVec::new(), Vec::new());
    for element in 0..2 * CHUNK_LEN + 2 {
        chunked.push(element);
        expected.push(element);
    }
    while let Some(last) = expected.len().checked_sub(1) {
        assert_eq!(chunked.len(), expected.len());
        assert_eq!(chunked.get(last), expected.last());
        assert_eq!(chunked.get(last + 1), None);
        assert_eq!(chunked.swap_remove(last + 1), None);
        let index = [0, last / 2, last][last % 3];
        assert_eq!(
            chunked.swap_remove(index),
            Some(expected.swap_remove(index))
        );
        assert_eq!(chunked.get(index), expected.get(index));
    }
    assert!(chunked.chunks.is_empty());
}

#[test]
fn growth_does_not_move_full_chunks() {
    let mut chunked = ChunkedVec::new();
    (0..CHUNK_LEN).for_each(|element| chunked.push(element));
    let first = std::ptr::from_ref(chunked.get(0).unwrap());
    (CHUNK_LEN..150_000).for_each(|element| chunked.push(element));
    assert!(std::ptr::eq(first, chunked.get(0).unwrap()));
    assert!(chunked.chunks.iter().all(|chunk| chunk.len() <= CHUNK_LEN));
}
