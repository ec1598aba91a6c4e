use std::os::unix::fs::{PermissionsExt, symlink};

use super::*;
use crate::engine::{compile, new_engine};

const KEY: &str = "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff";

struct Fixture {
    engine: Engine,
    directory: tempfile::TempDir,
    cache: Cache,
    code: Vec<u8>,
}

fn fixture() -> Fixture {
    let engine = new_engine().unwrap();
    let directory = tempfile::tempdir().unwrap();
    let cache = Cache::open(directory.path().join("code"), &engine).unwrap();
    let code = compile(&engine, &wat::parse_str("(component)").unwrap()).unwrap();
    Fixture {
        engine,
        directory,
        cache,
        code,
    }
}

impl Fixture {
    fn stored() -> Self {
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
fn entries_are_private() {
    let fixture = Fixture::stored();
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode(&fixture.path()), 0o600);
    assert_eq!(mode(&fixture.cache.directory), 0o700);
    assert_eq!(fs::read_dir(&fixture.cache.directory).unwrap().count(), 1);
}

#[test]
fn a_changed_byte_anywhere_is_a_miss() {
    let fixture = Fixture::stored();
    let whole = fs::read(fixture.path()).unwrap();
    for at in [0, MAGIC.len(), MAGIC.len() + DIGEST_BYTES, whole.len() - 1] {
        let mut changed = whole.clone();
        changed[at] ^= 1;
        fs::write(fixture.path(), changed).unwrap();
        assert!(!fixture.is_hit(), "byte {at}");
    }
    for len in [
        0,
        1,
        MAGIC.len(),
        MAGIC.len() + DIGEST_BYTES,
        whole.len() - 1,
    ] {
        fs::write(fixture.path(), &whole[..len]).unwrap();
        assert!(!fixture.is_hit(), "{len} bytes");
    }
    fs::write(fixture.path(), whole).unwrap();
    assert!(fixture.is_hit());
}

#[test]
fn a_whole_entry_that_is_not_code_is_a_miss() {
    let fixture = Fixture::stored();
    fixture
        .cache
        .write_entry(&fixture.path(), b"not code")
        .unwrap();
    assert!(!fixture.is_hit());
}

#[test]
fn an_entry_open_to_others_is_a_miss() {
    let fixture = Fixture::stored();
    fs::set_permissions(fixture.path(), fs::Permissions::from_mode(0o620)).unwrap();
    assert!(!fixture.is_hit());
}

#[test]
fn a_link_is_a_miss() {
    let fixture = Fixture::stored();
    let elsewhere = fixture.directory.path().join("elsewhere");
    fs::rename(fixture.path(), &elsewhere).unwrap();
    symlink(&elsewhere, fixture.path()).unwrap();
    assert!(!fixture.is_hit());
}

#[test]
fn a_directory_open_to_others_is_not_used() {
    let fixture = fixture();
    let open = fixture.directory.path().join("open");
    fs::create_dir(&open).unwrap();
    fs::set_permissions(&open, fs::Permissions::from_mode(0o755)).unwrap();
    assert!(Cache::open(open, &fixture.engine).is_none());
    let link = fixture.directory.path().join("link");
    symlink(&fixture.cache.directory, &link).unwrap();
    assert!(Cache::open(link, &fixture.engine).is_none());
    let file = fixture.directory.path().join("file");
    fs::write(&file, "").unwrap();
    assert!(Cache::open(file, &fixture.engine).is_none());
}

/// Sets the modification time of a file to the Unix epoch, so that it is evicted first.
fn age(path: &Path) {
    let file = File::options().write(true).open(path).unwrap();
    file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
}

impl Fixture {
    /// Runs the eviction that follows [`Cache::store`], with a custom size limit.
    fn remove_oldest(&self, max_bytes: u64) {
        let folder = &self.cache.directory;
        remove_oldest(folder, &self.path(), max_bytes, is_name, is_entry);
    }
}

#[test]
fn the_longest_unused_entries_go_first() {
    let fixture = Fixture::stored();
    let old = fixture.cache.path(&"0".repeat(64));
    fs::copy(fixture.path(), &old).unwrap();
    age(&old);
    let size = fs::metadata(fixture.path()).unwrap().len();
    fixture.remove_oldest(2 * size);
    assert!(old.exists());
    fixture.remove_oldest(2 * size - 1);
    assert!(!old.exists() && fixture.path().exists());
    fixture.remove_oldest(0);
    assert!(
        fixture.path().exists(),
        "the newest entry must not be evicted"
    );
}

/// The user may choose any directory for the cache, even a directory that contains other files.
#[test]
fn files_of_the_user_neither_go_nor_count() {
    let fixture = Fixture::stored();
    let entry = fixture.cache.path(&"0".repeat(64));
    fs::copy(fixture.path(), &entry).unwrap();
    let folder = &fixture.cache.directory;
    let size = fs::metadata(&entry).unwrap().len();
    let own = [
        folder.join("thesis.odt"),
        folder.join("a.code"),
        // An unrelated file that is named like an entry.
        fixture.cache.path(&"1".repeat(64)),
    ];
    for path in &own {
        fs::write(path, vec![b'x'; 10 * size as usize]).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
        age(path);
    }
    let link = fixture.cache.path(&"2".repeat(64));
    symlink(&own[0], &link).unwrap();
    fixture.remove_oldest(2 * size);
    assert!(entry.exists(), "both entries fit within the limit");
    fixture.remove_oldest(0);
    assert!(!entry.exists() && link.is_symlink());
    assert!(own.iter().all(|path| path.exists()), "{own:?}");
}

/// A released version used this name format and these magic bytes, so both must still be recognised.
#[test]
fn what_older_versions_wrote_goes_in_time() {
    let fixture = Fixture::stored();
    let name = format!("{}-{}.code", "3".repeat(64), "4".repeat(32));
    let old = fixture.cache.directory.join(name);
    fs::write(&old, b"kperf-code-v001\nof another compiler").unwrap();
    fs::set_permissions(&old, fs::Permissions::from_mode(0o600)).unwrap();
    fixture.remove_oldest(0);
    assert!(!old.exists());
}
