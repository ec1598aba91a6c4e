//! The slot in a multi-plugin component that holds the selected plugin's name. `plugins/bundle` also includes this
//! file.

/// Marker that precedes the name, so that the slot can be located in the component.
pub(crate) const MARK: &[u8] = b"this component is the plugin ";

/// Size of the slot: the plugin's name, a line feed and its summary, padded with spaces.
pub(crate) const TEXT_BYTES: usize = 256;
