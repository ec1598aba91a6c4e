use super::*;

#[test]
fn converts_qperf_units_to_base_units() {
    for (text, value) in [
        ("1773502464 bytes/sec", Some(14_188_019_712.0)),
        ("859 MB/sec", Some(6_872_000_000.0)),
        ("2 TB/sec", Some(16e12)),
        ("8.5 Gb/sec", Some(8.5e9)),
        ("7 bits/sec", Some(7.0)),
        ("1,59 GB/sec", None),
        ("1,590 GB/sec", None),
        ("1.59 GiB/sec", None),
        ("1.59 GB", None),
        ("1.59", None),
        ("-1 GB/sec", None),
    ] {
        assert_eq!(bits_per_second(text), value, "{text}");
    }
    for (text, value) in [
        ("64 KiB (65,536)", Some(65_536.0)),
        ("64 KiB", Some(65_536.0)),
        ("64 bytes", Some(64.0)),
        ("1.5 KB", Some(1_500.0)),
        ("64 KiB (65,53)", None),
        ("64 KB (64,000)", None),
    ] {
        assert_eq!(bytes(text), value, "{text}");
    }
    for (text, value) in [
        ("18053 ns", Some(18_053e-9)),
        ("12.5 us", Some(12.5e-6)),
        ("3 ms", Some(3e-3)),
        ("2 sec", Some(2.0)),
        ("2 min", None),
    ] {
        assert_eq!(seconds(text), value, "{text}");
    }
    assert_eq!(per_second("16.5 K/sec"), Some(16_500.0));
    assert_eq!(per_second("20994 /sec"), Some(20_994.0));
    assert_eq!(percent_of_core("199 % cpus"), Some(199.0));
    assert_eq!(percent_of_core("199 %"), None);
}
