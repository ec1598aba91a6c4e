use std::os::unix::fs::symlink;

use super::*;
use crate::wasmtime_engine::{Compiler, compile, new_engine, portable_engine};

const KEY: &str = "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff";

struct Fixture {
    engine: Engine,
    directory: tempfile::TempDir,
    cache: Cache,
    code: Vec<u8>,
}

fn fixture() -> Fixture {
    let engine = new_engine(Compiler::Optimizing).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let cache = Cache::open(&directory.path().join("code"), &engine).unwrap();
    let code = compile(&engine, &wat::parse_str("(component)").unwrap()).unwrap();
    Fixture {
        engine,
        directory,
        cache,
        code,
    }
}

impl Fixture {
    fn with_entry() -> Self {
        let fixture = fixture();
        assert!(!fixture.is_hit());
        fixture.cache.store(KEY, &fixture.code);
        assert!(fixture.is_hit());
        fixture
    }

    fn is_hit(&self) -> bool {
        self.cache.load(&self.engine, KEY).is_some()
    }

    fn path(&self) -> PathBuf {
        self.cache.path(KEY)
    }
}

#[test]
fn cache_entries_have_owner_only_permissions() {
    let fixture = Fixture::with_entry();
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode(&fixture.path()), 0o600);
    assert_eq!(mode(&fixture.cache.directory), 0o700);
    assert_eq!(fs::read_dir(&fixture.cache.directory).unwrap().count(), 1);
}

#[test]
fn corrupt_or_truncated_entry_is_cache_miss() {
    let fixture = Fixture::with_entry();
    let original = fs::read(fixture.path()).unwrap();
    for offset in [
        0,
        MAGIC.len(),
        MAGIC.len() + CHECKSUM_BYTES,
        original.len() - 1,
    ] {
        let mut corrupted = original.clone();
        corrupted[offset] ^= 1;
        fs::write(fixture.path(), corrupted).unwrap();
        assert!(!fixture.is_hit(), "byte {offset}");
    }
    for len in [
        0,
        1,
        MAGIC.len(),
        MAGIC.len() + CHECKSUM_BYTES,
        original.len() - 1,
    ] {
        fs::write(fixture.path(), &original[..len]).unwrap();
        assert!(!fixture.is_hit(), "{len} bytes");
    }
    fs::write(fixture.path(), original).unwrap();
    assert!(fixture.is_hit());
}

#[test]
fn entry_with_invalid_code_is_cache_miss() {
    let fixture = Fixture::with_entry();
    fixture.cache.write(KEY, b"not code").unwrap();
    assert!(!fixture.is_hit());
}

#[test]
fn group_writable_entry_is_cache_miss() {
    let fixture = Fixture::with_entry();
    fs::set_permissions(fixture.path(), fs::Permissions::from_mode(0o620)).unwrap();
    assert!(!fixture.is_hit());
}

#[test]
fn symlinked_entry_is_cache_miss() {
    let fixture = Fixture::with_entry();
    let target = fixture.directory.path().join("elsewhere");
    fs::rename(fixture.path(), &target).unwrap();
    symlink(&target, fixture.path()).unwrap();
    assert!(!fixture.is_hit());
}

#[test]
fn rejects_insecure_cache_directory() {
    let fixture = fixture();
    let world_readable = fixture.directory.path().join("open");
    fs::create_dir(&world_readable).unwrap();
    fs::set_permissions(&world_readable, fs::Permissions::from_mode(0o755)).unwrap();
    assert!(Cache::open(&world_readable, &fixture.engine).is_none());
    let link = fixture.directory.path().join("link");
    symlink(&fixture.cache.directory, &link).unwrap();
    assert!(Cache::open(&link, &fixture.engine).is_none());
    let file = fixture.directory.path().join("file");
    fs::write(&file, "").unwrap();
    assert!(Cache::open(&file, &fixture.engine).is_none());
}

#[test]
fn precompiled_entry_loads_unless_others_can_write_it() {
    let fixture = fixture();
    let portable = portable_engine(Compiler::Optimizing).unwrap();
    let directory = fixture.directory.path().join("precompiled");
    assert!(Cache::open_precompiled(&directory, &portable).is_none());
    let code = compile(&portable, &wat::parse_str("(component)").unwrap()).unwrap();
    let created = Cache::create_precompiled(&directory, &portable).unwrap();
    created.write(KEY, &code).unwrap();

    let precompiled = Cache::open_precompiled(&directory, &portable).unwrap();
    assert!(precompiled.load(&fixture.engine, KEY).is_some());
    let other_engine = new_engine(Compiler::Baseline).unwrap();
    assert!(precompiled.load(&other_engine, KEY).is_none());
    for mode in [0o664, 0o646] {
        fs::set_permissions(precompiled.path(KEY), Permissions::from_mode(mode)).unwrap();
        assert!(precompiled.load(&fixture.engine, KEY).is_none(), "{mode:o}");
    }
}

/// Sets the modification time of a file to the Unix epoch, so that it is evicted first.
fn backdate(path: &Path) {
    let file = File::options().write(true).open(path).unwrap();
    file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
}

impl Fixture {
    /// Runs the eviction that follows [`Cache::store`], with a custom size limit.
    fn evict_oldest(&self, max_bytes: u64) {
        let directory = &self.cache.directory;
        evict_oldest(directory, &self.path(), max_bytes, is_entry_name, is_entry);
    }
}

#[test]
fn evicts_least_recently_used_entries_first() {
    let fixture = Fixture::with_entry();
    let old = fixture.cache.path(&"0".repeat(64));
    fs::copy(fixture.path(), &old).unwrap();
    backdate(&old);
    let size = fs::metadata(fixture.path()).unwrap().len();
    fixture.evict_oldest(2 * size);
    assert!(old.exists());
    fixture.evict_oldest(2 * size - 1);
    assert!(!old.exists() && fixture.path().exists());
    fixture.evict_oldest(0);
    assert!(
        fixture.path().exists(),
        "the newest entry must not be evicted"
    );
}

/// The user may choose any directory for the cache, even a directory that contains other files.
#[test]
fn eviction_ignores_unrelated_files() {
    let fixture = Fixture::with_entry();
    let entry = fixture.cache.path(&"0".repeat(64));
    fs::copy(fixture.path(), &entry).unwrap();
    let directory = &fixture.cache.directory;
    let size = fs::metadata(&entry).unwrap().len();
    let user_files = [
        directory.join("thesis.odt"),
        directory.join("a.code"),
        // An unrelated file that is named like an entry.
        fixture.cache.path(&"1".repeat(64)),
    ];
    for path in &user_files {
        fs::write(path, vec![b'x'; 10 * size as usize]).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
        backdate(path);
    }
    let link = fixture.cache.path(&"2".repeat(64));
    symlink(&user_files[0], &link).unwrap();
    fixture.evict_oldest(2 * size);
    assert!(entry.exists(), "both entries fit within the limit");
    fixture.evict_oldest(0);
    assert!(!entry.exists() && link.is_symlink());
    assert!(
        user_files.iter().all(|path| path.exists()),
        "{user_files:?}"
    );
}

/// Users' caches have entries with this name format and these magic bytes, which would otherwise never be evicted.
#[test]
fn evicts_entries_written_by_older_versions() {
    let fixture = Fixture::with_entry();
    let name = format!("{}-{}.code", "3".repeat(64), "4".repeat(32));
    let old = fixture.cache.directory.join(name);
    fs::write(&old, b"kperf-code-v001\nof another compiler").unwrap();
    fs::set_permissions(&old, fs::Permissions::from_mode(0o600)).unwrap();
    fixture.evict_oldest(0);
    assert!(!old.exists());
}
