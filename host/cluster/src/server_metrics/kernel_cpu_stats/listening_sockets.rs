//! Determines from `/proc` whether a process listens on a TCP address.

use std::{
    fs::{self, File},
    io::{BufRead as _, BufReader},
    net::{IpAddr, SocketAddr},
    path::PathBuf,
};

/// `TCP_LISTEN` in the `st` column of `/proc/net/tcp`.
const LISTEN_STATE: &str = "0A";
/// The length of a row of `/proc/net/tcp`.
const ROW_BYTES: usize = 150;

/// Returns whether the process accepts the connections to `address` in this process's network namespace.
pub fn listens_on(pid: u32, address: SocketAddr) -> bool {
    let open_files: Vec<PathBuf> = fs::read_dir(format!("/proc/{pid}/fd"))
        .into_iter()
        .flatten()
        .filter_map(|file| fs::read_link(file.ok()?.path()).ok())
        .collect();
    ["/proc/self/net/tcp", "/proc/self/net/tcp6"]
        .into_iter()
        .filter_map(|table| File::open(table).ok())
        .flat_map(|table| {
            // Listeners come first. Reading beyond them makes the kernel scan its whole table of connections.
            let rows = BufReader::with_capacity(ROW_BYTES, table).lines().skip(1);
            rows.map_while(|row| parse_listener(&row.ok()?))
        })
        .filter(|(bound, _)| {
            bound.port() == address.port()
                && (bound.ip().is_unspecified() || bound.ip() == address.ip())
        })
        .any(|(_, inode)| open_files.contains(&format!("socket:[{inode}]").into()))
}

/// Returns the address and the inode in a row of `/proc/net/tcp` or `tcp6`, if the socket is listening.
fn parse_listener(row: &str) -> Option<(SocketAddr, u64)> {
    let columns: Vec<&str> = row.split_ascii_whitespace().collect();
    let [_, local, _, LISTEN_STATE, _, _, _, _, _, inode, ..] = *columns.as_slice() else {
        return None;
    };
    let (ip, port) = local.split_once(':')?;
    // The address is printed as 32-bit words in the machine's byte order.
    let mut octets = Vec::new();
    for start in (0..ip.len()).step_by(8) {
        let word = u32::from_str_radix(ip.get(start..start + 8)?, 16).ok()?;
        octets.extend(word.to_ne_bytes());
    }
    let ip = match <[u8; 4]>::try_from(octets.as_slice()) {
        Ok(octets) => IpAddr::from(octets),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(octets.as_slice()).ok()?).to_canonical(),
    };
    let port = u16::from_str_radix(port, 16).ok()?;
    Some((SocketAddr::new(ip, port), inode.parse().ok()?))
}
