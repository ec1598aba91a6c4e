//! Allocates loopback IP addresses for pods and nodes.

use std::{
    collections::BTreeSet,
    net::{Ipv4Addr, TcpListener},
    sync::Mutex,
};

use anyhow::Context as _;

/// The kubelet port. Binding it on one address of a block reserves the block.
const KUBELET_PORT: u16 = 10250;
/// The last octet of the first node's address. Nodes use the top of a block.
const FIRST_NODE_OCTET: u8 = 200;

/// The addresses 127.0.x.1 to 127.0.x.253, where x is unique among the kubelets on this host.
#[derive(Debug)]
pub(crate) struct AddressBlock {
    third_octet: u8,
    pods: Mutex<BTreeSet<u8>>,
    _reservation: TcpListener,
}

impl AddressBlock {
    pub(crate) fn reserve() -> anyhow::Result<Self> {
        // Other programs use 127.0.0.x.
        (1..=254)
            .find_map(|third_octet| {
                let listener =
                    TcpListener::bind((Ipv4Addr::new(127, 0, third_octet, 254), KUBELET_PORT))
                        .ok()?;
                Some(Self {
                    third_octet,
                    pods: Mutex::default(),
                    _reservation: listener,
                })
            })
            .context(
                "no free block of loopback addresses: port 10250 is in use on every 127.0.x.254",
            )
    }

    /// The address of the node with this index.
    pub(crate) fn node_address(&self, index: u8) -> anyhow::Result<Ipv4Addr> {
        let octet = FIRST_NODE_OCTET
            .checked_add(index)
            .filter(|octet| *octet < 254)
            .context("too many nodes for one address block")?;
        Ok(Ipv4Addr::new(127, 0, self.third_octet, octet))
    }

    /// All addresses that can be allocated to pods.
    pub(crate) fn pod_addresses(&self) -> Vec<Ipv4Addr> {
        (1..FIRST_NODE_OCTET)
            .map(|octet| Ipv4Addr::new(127, 0, self.third_octet, octet))
            .collect()
    }

    /// Allocates an unused pod address. The caller must return it with [`Self::release`].
    pub(crate) fn allocate(&self) -> Option<Ipv4Addr> {
        let mut pods = self.pods.lock().ok()?;
        let octet = (1..FIRST_NODE_OCTET).find(|octet| !pods.contains(octet))?;
        pods.insert(octet);
        Some(Ipv4Addr::new(127, 0, self.third_octet, octet))
    }

    pub(crate) fn release(&self, address: Ipv4Addr) {
        if let Ok(mut pods) = self.pods.lock() {
            pods.remove(&address.octets()[3]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn allocates_unique_addresses_until_exhausted() {
        let (block, other_block) = (
            AddressBlock::reserve().unwrap(),
            AddressBlock::reserve().unwrap(),
        );
        assert_ne!(
            block.node_address(0).unwrap(),
            other_block.node_address(0).unwrap()
        );
        let first = block.allocate().unwrap();
        assert_ne!(block.allocate(), Some(first));
        block.release(first);
        assert_eq!(block.allocate(), Some(first));
        block
            .node_address(100)
            .expect_err("the node index is outside the block");
        for _ in 0..FIRST_NODE_OCTET {
            block.allocate();
        }
        assert_eq!(block.allocate(), None);
    }
}
