use super::*;

#[test]
fn formats_ages_like_kubectl() {
    for (seconds, text) in [
        (-1, "0s"),
        (119, "119s"),
        (120, "2m"),
        (200, "3m20s"),
        (600, "10m"),
        (10_799, "179m"),
        (10_800, "3h"),
        (12_060, "3h21m"),
        (100_000, "27h"),
        (187_200, "2d4h"),
        (86_400 * 30, "30d"),
        (86_400 * 800, "2y70d"),
    ] {
        assert_eq!(human_duration(seconds), text, "{seconds}");
    }
}
