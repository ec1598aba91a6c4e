//! Encodes Kubernetes objects as protobuf (`k8s.io/apimachinery/pkg/runtime/serializer/protobuf`).

pub(crate) const MEDIA_TYPE: &str = "application/vnd.kubernetes.protobuf";

const WIRE_TYPE_VARINT: u64 = 0;
const WIRE_TYPE_LENGTH_DELIMITED: u64 = 2;

/// An encoded message. A repeated field is written once for each element.
#[derive(Clone, Default)]
pub(crate) struct Message(Vec<u8>);

impl Message {
    pub(crate) fn new() -> Self {
        Self::default()
    }

    pub(crate) fn integer(self, field: u64, value: u64) -> Self {
        self.varint(field << 3 | WIRE_TYPE_VARINT).varint(value)
    }

    pub(crate) fn string(self, field: u64, value: &str) -> Self {
        self.bytes(field, value.as_bytes())
    }

    pub(crate) fn message(self, field: u64, value: &Self) -> Self {
        self.bytes(field, &value.0)
    }

    /// Adds an entry to a map of strings.
    pub(crate) fn entry(self, field: u64, key: &str, value: &str) -> Self {
        self.message(field, &Self::new().string(1, key).string(2, value))
    }

    /// Returns the request body for an object: the magic number, and a `runtime.Unknown` that contains the object.
    pub(crate) fn to_body(&self, api_version: &str, kind: &str) -> Vec<u8> {
        let type_meta = Self::new().string(1, api_version).string(2, kind);
        let magic = Self(b"k8s\0".to_vec());
        magic.message(1, &type_meta).message(2, self).0
    }

    fn bytes(self, field: u64, value: &[u8]) -> Self {
        let key = field << 3 | WIRE_TYPE_LENGTH_DELIMITED;
        let mut message = self.varint(key).varint(value.len() as u64);
        message.0.extend_from_slice(value);
        message
    }

    fn varint(mut self, mut value: u64) -> Self {
        while value >= 0x80 {
            self.0.push(value as u8 | 0x80);
            value >>= 7;
        }
        self.0.push(value as u8);
        self
    }
}
