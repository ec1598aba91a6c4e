use super::*;

#[test]
fn segments_of_a_day_are_bounded_and_evenly_spaced() {
    for bytes in [1, MAX_FILE_BYTES] {
        let directory = tempfile::tempdir().unwrap();
        let mut segments = Segments {
            files: Vec::new(),
            interval: SEGMENT,
        };
        let mut second = 0;
        while second < 86_400 {
            let path = directory.path().join(second.to_string());
            std::fs::write(&path, "").unwrap();
            segments.push(vec![(path, bytes)]);
            second += segments.interval.as_secs();
        }
        let count = directory.path().read_dir().unwrap().count();
        assert!(count <= MAX_SEGMENTS && count * bytes <= MAX_CPU_BYTES);
        for second in (0..86_400).step_by(segments.interval.as_secs() as usize) {
            assert!(
                directory.path().join(second.to_string()).exists(),
                "{second}"
            );
        }
    }
}
