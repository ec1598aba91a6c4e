//! Lists data sets, based on the names of their objects.

use std::collections::{BTreeMap, HashSet};

use kperf_load::Stop;
use serde::Serialize;

use super::{
    DataKind, check_namespace,
    object::payload_bytes,
    work::{DataError, each_member},
};
use crate::{api::Cluster, session::Session};

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DataSet {
    pub name: String,
    pub namespace: String,
    /// The payload size of the first object, in bytes.
    pub size: u64,
    /// The number of objects in one group, as inferred from the labels.
    pub group_size: u64,
    pub total: u64,
}

#[derive(Default)]
struct Counted {
    indices: HashSet<u64>,
    /// The index of the first object in the second group.
    second_group: Option<u64>,
    first: Option<(u64, String)>,
}

/// Lists the sets, sorted by name. If `names` is empty, all sets are listed.
pub async fn list(
    cluster: &Cluster,
    kind: DataKind,
    namespace: &str,
    names: &[String],
    stop: &Stop,
) -> Result<Vec<DataSet>, DataError> {
    check_namespace(namespace)?;
    let session = Session::upkeep(cluster.clone(), stop.clone());
    let what = format!("listing {}", kind.plural());
    let mut sets: BTreeMap<String, Counted> = BTreeMap::new();
    each_member(&session, kind, namespace, |set, index, metadata| {
        if !names.is_empty() && !names.iter().any(|name| name == set) {
            return;
        }
        let counted = sets.entry(set.to_owned()).or_default();
        counted.indices.insert(index);
        let owner = metadata["labels"]["ownerID"].as_str();
        if let Some(start) = owner
            .and_then(|text| text.parse().ok())
            .filter(|start| *start > 0)
        {
            counted.second_group = Some(counted.second_group.map_or(start, |s| s.min(start)));
        }
        if counted
            .first
            .as_ref()
            .is_none_or(|(first, _)| index < *first)
        {
            let name = metadata["name"].as_str().unwrap_or_default();
            counted.first = Some((index, name.to_owned()));
        }
    })
    .await
    .map_err(DataError::api(&what))?;
    let mut found = Vec::with_capacity(sets.len());
    for (name, counted) in sets {
        let total = counted.indices.len() as u64;
        let first = counted.first.map(|(_, name)| name).unwrap_or_default();
        let object = session.find(kind.api_version(), kind.kind(), namespace, &first);
        // The object may have been deleted since it was listed.
        let object = object.await.map_err(DataError::api(&what))?;
        let size = object.map_or(0, |object| payload_bytes(kind, &object));
        found.push(DataSet {
            name,
            namespace: namespace.to_owned(),
            size,
            group_size: counted.second_group.unwrap_or(total),
            total,
        });
    }
    Ok(found)
}
