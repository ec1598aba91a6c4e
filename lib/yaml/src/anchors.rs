//! Stores the anchored nodes of a text, and limits the data that aliases copy.

use std::collections::HashMap;

use crate::{
    Content, Node, Rules,
    loader::{MAX_DEPTH, describe_excessive_depth},
};

/// Estimated memory of a node or key, excluding its text.
const NODE_BYTES: usize = 100;
/// The maximum memory that the aliases in a text may expand to, with [`Rules::Core`].
const MAX_COPIED_BYTES: usize = 64 << 20;
/// The maximum number of nodes that the aliases in a text may expand to.
const MAX_COPIED_NODES: usize = 1 << 20;
/// Nested anchors store a node once per level, even if no alias refers to them.
const MAX_STORED_BYTES: usize = 4 * MAX_COPIED_BYTES;

#[derive(Default)]
pub(crate) struct Anchors {
    /// A node is `None` if it would have exceeded [`MAX_STORED_BYTES`].
    nodes: HashMap<usize, (Option<Node>, Size)>,
    stored_bytes: usize,
    copied: Size,
}

#[derive(Clone, Copy, Default)]
struct Size {
    nodes: usize,
    bytes: usize,
    depth: usize,
}

impl Anchors {
    pub(crate) fn insert(&mut self, anchor: usize, node: &Node) {
        let size = Size::from_node(node);
        self.stored_bytes = self.stored_bytes.saturating_add(size.bytes);
        let copy = (self.stored_bytes <= MAX_STORED_BYTES).then(|| node.clone());
        self.nodes.insert(anchor, (copy, size));
    }

    /// Copies a node for an alias that is nested `depth` levels deep.
    pub(crate) fn expand(
        &mut self,
        anchor: usize,
        depth: usize,
        rules: Rules,
    ) -> Result<Node, String> {
        let Some((node, size)) = self.nodes.get(&anchor) else {
            return Err("recursive alias: the alias is inside the node that it refers to".into());
        };
        if depth + size.depth > MAX_DEPTH {
            return Err(describe_excessive_depth(MAX_DEPTH));
        }
        self.copied.add_child(*size);
        let max_bytes = match rules {
            Rules::Core => MAX_COPIED_BYTES,
            Rules::Go | Rules::Kubernetes => MAX_STORED_BYTES,
        };
        if self.copied.bytes > max_bytes {
            let mebibytes = max_bytes >> 20;
            return Err(format!(
                "the document is larger than {mebibytes} MiB when its aliases are expanded"
            ));
        }
        match node {
            Some(node) if self.copied.nodes <= MAX_COPIED_NODES => Ok(node.clone()),
            _ => Err("the document is too large after expanding its YAML aliases (`*name`)".into()),
        }
    }
}

impl Size {
    fn from_node(node: &Node) -> Self {
        let mut size = Self {
            nodes: 1,
            bytes: NODE_BYTES,
            depth: 0,
        };
        match &node.content {
            Content::Scalar(scalar) => size.bytes += scalar.text.len(),
            Content::List(items) => {
                for item in items {
                    size.add_child(Self::from_node(item));
                }
            }
            Content::Map(entries) => {
                for entry in entries {
                    size.bytes += NODE_BYTES + entry.key.len();
                    size.add_child(Self::from_node(&entry.value));
                }
            }
        }
        size
    }

    fn add_child(&mut self, child: Self) {
        self.nodes += child.nodes;
        self.bytes = self.bytes.saturating_add(child.bytes);
        self.depth = self.depth.max(child.depth + 1);
    }
}
