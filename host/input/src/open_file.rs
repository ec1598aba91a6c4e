//! Opens the input files that have no size limit.

use std::{fs::File, io, os::unix::fs::FileTypeExt as _, path::Path};

/// Opens a file or a pipe. Rejects a device such as `/dev/zero`, whose data may never end.
pub fn open_finite(path: &Path) -> io::Result<File> {
    let file = File::open(path)?;
    let file_type = file.metadata()?.file_type();
    if file_type.is_char_device() || file_type.is_block_device() {
        return Err(io::Error::other("it is a device, not a file"));
    }
    Ok(file)
}
