use super::*;

fn bundle(part_bytes: usize) -> Bundle {
    let components: Vec<Component> = ["a.wasm", "b.wasm"]
        .map(|file| Component {
            file: file.to_owned(),
            bytes: (0..5000u32)
                .flat_map(|n| (n.wrapping_mul(2_654_435_761)).to_le_bytes())
                .chain(file.bytes())
                .collect(),
        })
        .into();
    let plan = Plan::new("g", "r1", 3, 7);
    Bundle::pack_with_part_size(plan, "version: 1\n".to_owned(), &components, part_bytes).unwrap()
}

#[test]
fn bundle_round_trips_through_pack_and_unpack() {
    for (part_bytes, parts) in [(MAX_PART_BYTES, 2), (8 << 10, 6)] {
        let bundle = bundle(part_bytes);
        assert_eq!(bundle.parts.len(), parts);
        let (from, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        bundle.write(from.path()).unwrap();
        assert_eq!(unpack(from.path(), to.path()).unwrap(), bundle.plan);
        let component = fs::read(to.path().join("b.wasm")).unwrap();
        assert!(component.ends_with(b"b.wasm") && component.len() == 20_006);
    }
}

#[test]
fn unpack_rejects_corrupt_or_invalid_bundles() {
    let (from, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let path = |file: &str| from.path().join(file);
    let unpack_error = |tamper: &dyn Fn()| {
        bundle(8 << 10).write(from.path()).unwrap();
        tamper();
        unpack(from.path(), to.path()).unwrap_err().to_string()
    };
    let message = unpack_error(&|| fs::write(path("profile.yaml"), "version: 2").unwrap());
    assert!(message.contains("profile.yaml is corrupt"), "{message}");
    let message = unpack_error(&|| fs::rename(path("a.wasm.gz.1"), path("b.wasm.gz.1")).unwrap());
    assert!(message.contains("a.wasm.gz.1"), "{message}");
    let message = unpack_error(&|| {
        fs::copy(path("a.wasm.gz.2"), path("b.wasm.gz.2")).unwrap();
    });
    assert!(message.contains("b.wasm is corrupt"), "{message}");
    let message = unpack_error(&|| {
        let text = fs::read_to_string(path(PLAN_FILE)).unwrap();
        fs::write(path(PLAN_FILE), text.replace("group/v4", "group/v3")).unwrap();
    });
    assert!(message.contains("same kperf-host version"), "{message}");
    let message = unpack_error(&|| {
        let text = fs::read_to_string(path(PLAN_FILE)).unwrap();
        fs::write(path(PLAN_FILE), text.replace("\"a.wasm\"", "\"../a.wasm\"")).unwrap();
    });
    assert!(message.contains("invalid plugin file name"), "{message}");
}
