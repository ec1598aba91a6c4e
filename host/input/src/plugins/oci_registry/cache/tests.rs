use super::*;

#[test]
fn ignores_cached_blob_with_wrong_digest() {
    let directory = tempfile::tempdir().unwrap();
    let cache = Cache(Some(directory.path().to_owned()));
    let digest = super::super::digest(b"mine");
    cache.store_blob(&digest, b"mine");
    assert_eq!(cache.blob(&digest, 9).as_deref(), Some(&b"mine"[..]));
    fs::write(cache.path("blobs", &digest).unwrap(), b"thine").unwrap();
    assert_eq!(cache.blob(&digest, 9), None);
}

#[test]
fn blob_eviction_leaves_unrelated_files() {
    let directory = tempfile::tempdir().unwrap();
    let cache = Cache(Some(directory.path().to_owned()));
    let digest = super::super::digest;
    for bytes in [&b"old"[..], b"new"] {
        cache.store_blob(&digest(bytes), bytes);
    }
    let path = |bytes| cache.path("blobs", &digest(bytes)).unwrap();
    let (old, new) = (path(b"old"), path(b"new"));
    let blobs = new.parent().unwrap();
    let foreign = [blobs.join("mine"), path(b"of another name")];
    for path in &foreign {
        fs::write(path, "larger than all blobs").unwrap();
        let file = fs::File::options().write(true).open(path).unwrap();
        file.set_modified(std::time::UNIX_EPOCH).unwrap();
    }
    evict_oldest(blobs, &new, 6, is_blob_name, is_blob);
    assert!(old.exists());
    evict_oldest(blobs, &new, 0, is_blob_name, is_blob);
    assert!(!old.exists() && new.exists());
    assert!(foreign.iter().all(|path| path.exists()), "{foreign:?}");
}

#[test]
fn caches_nothing_without_directory() {
    let cache = Cache(None);
    let reference: Reference = "oci://x.org/a:1".parse().unwrap();
    cache.store_tag(&reference, "sha256:0");
    assert_eq!(cache.tag(&reference), None);
}
