//! Allocates loopback IP addresses for pods and nodes.

use std::{
    collections::BTreeSet,
    net::{Ipv4Addr, TcpListener},
    sync::Mutex,
};

use anyhow::Context as _;

/// The kubelet port. Binding it on one address of a block reserves the block.
const PORT: u16 = 10250;
/// The last octet of the first node's address. Nodes use the top of a block.
const FIRST_NODE: u8 = 200;

/// The addresses 127.0.x.1 to 127.0.x.253, where x is unique among the kubelets on this host.
#[derive(Debug)]
pub(crate) struct Block {
    third: u8,
    pods: Mutex<BTreeSet<u8>>,
    _taken: TcpListener,
}

impl Block {
    pub(crate) fn take() -> anyhow::Result<Self> {
        // Other programs use 127.0.0.x.
        (1..=254)
            .find_map(|third| {
                let taken = TcpListener::bind((Ipv4Addr::new(127, 0, third, 254), PORT)).ok()?;
                Some(Self {
                    third,
                    pods: Mutex::default(),
                    _taken: taken,
                })
            })
            .context(
                "no free block of loopback addresses: port 10250 is in use on every 127.0.x.254",
            )
    }

    /// The address of the node with this index.
    pub(crate) fn node(&self, index: u8) -> anyhow::Result<Ipv4Addr> {
        let last = FIRST_NODE
            .checked_add(index)
            .filter(|last| *last < 254)
            .context("too many nodes for one address block")?;
        Ok(Ipv4Addr::new(127, 0, self.third, last))
    }

    /// All addresses that can be allocated to pods.
    pub(crate) fn of_pods(&self) -> Vec<Ipv4Addr> {
        (1..FIRST_NODE)
            .map(|last| Ipv4Addr::new(127, 0, self.third, last))
            .collect()
    }

    /// Allocates an unused pod address. The caller must return it with [`Self::release`].
    pub(crate) fn take_pod(&self) -> Option<Ipv4Addr> {
        let mut pods = self.pods.lock().ok()?;
        let last = (1..FIRST_NODE).find(|last| !pods.contains(last))?;
        pods.insert(last);
        Some(Ipv4Addr::new(127, 0, self.third, last))
    }

    pub(crate) fn give_back(&self, address: Ipv4Addr) {
        if let Ok(mut pods) = self.pods.lock() {
            pods.remove(&address.octets()[3]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_nobody_elses() {
        let (one, other) = (Block::take().unwrap(), Block::take().unwrap());
        assert_ne!(one.node(0).unwrap(), other.node(0).unwrap());
        let first = one.take_pod().unwrap();
        assert_ne!(one.take_pod(), Some(first));
        one.give_back(first);
        assert_eq!(one.take_pod(), Some(first));
        one.node(100)
            .expect_err("the node index is outside the block");
        for _ in 0..FIRST_NODE {
            one.take_pod();
        }
        assert_eq!(one.take_pod(), None);
    }
}
