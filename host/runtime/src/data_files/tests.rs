use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use super::*;

/// A file of zeros: its length, and the number of times it was opened.
#[derive(Debug, Default)]
struct ZeroFile(u64, AtomicUsize);

impl DataFiles for ZeroFile {
    fn open(&self, path: &str) -> Result<Box<dyn Read + Send>, Failure> {
        self.1.fetch_add(1, Relaxed);
        match path {
            "zeros" => Ok(Box::new(io::repeat(0).take(self.0))),
            _ => Err(failure("not-found", path)),
        }
    }
}

fn read_page_len(data: &mut DataState, offset: u64) -> u64 {
    data.read("zeros".to_owned(), offset).unwrap().len() as u64
}

#[test]
fn reads_data_file_in_pages_from_any_offset() {
    let size = 2 * PAGE_BYTES + 10;
    let mut data = DataState {
        files: Some(Arc::new(ZeroFile(size, AtomicUsize::default()))),
        ..DataState::default()
    };
    let mut offset = 0;
    for expected in [PAGE_BYTES, PAGE_BYTES, 10, 0, 0] {
        assert_eq!(read_page_len(&mut data, offset), expected);
        offset += expected;
    }
    // Read again from the start, and from the middle of a page.
    assert_eq!(read_page_len(&mut data, 0), PAGE_BYTES);
    assert_eq!(read_page_len(&mut data, PAGE_BYTES + 4), PAGE_BYTES - 4);
    assert_eq!(read_page_len(&mut data, 2 * PAGE_BYTES), 10);
    assert_eq!(read_page_len(&mut data, size + 99), 0);
    assert_eq!(data.read("a".to_owned(), 0).unwrap_err().code, "not-found");
    assert_eq!(read_page_len(&mut data, 1), PAGE_BYTES - 1);
}

#[test]
fn interleaved_reads_do_not_reopen_data_file() {
    let zeros = Arc::new(ZeroFile(20 * PAGE_BYTES, AtomicUsize::default()));
    let mut data = DataState {
        files: Some(Arc::clone(&zeros) as Arc<dyn DataFiles>),
        ..DataState::default()
    };
    for page in 0..10 {
        assert_eq!(read_page_len(&mut data, page * PAGE_BYTES), PAGE_BYTES);
        assert_eq!(
            read_page_len(&mut data, (page + 10) * PAGE_BYTES),
            PAGE_BYTES
        );
    }
    assert_eq!(zeros.1.load(Relaxed), 2);
    assert_eq!(data.progress(), 20 * PAGE_BYTES);
    for _ in 0..100 {
        read_page_len(&mut data, 0);
    }
    assert_eq!(data.progress(), 80 * PAGE_BYTES);
}

#[test]
fn read_is_denied_when_plugin_has_no_data_files() {
    let error = DataState::default().read("a".to_owned(), 0).unwrap_err();
    assert_eq!(error.code, "denied");
}
