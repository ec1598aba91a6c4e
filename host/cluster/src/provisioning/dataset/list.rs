//! Lists data sets, based on the names of their objects.

use std::collections::{BTreeMap, HashSet};

use kperf_engine::StopSignal;
use serde::Serialize;

use super::{
    DataKind, check_namespace,
    create_and_delete::{DataError, for_each_member},
    manifests::payload_bytes,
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
struct SetStats {
    indices: HashSet<u64>,
    /// The index of the first object in the second group.
    second_group: Option<u64>,
    /// The index and the name of the object with the lowest index.
    first: Option<(u64, String)>,
}

/// Lists the sets, sorted by name. If `names` is empty, all sets are listed.
pub async fn list(
    cluster: &Cluster,
    kind: DataKind,
    namespace: &str,
    names: &[String],
    stop: &StopSignal,
) -> Result<Vec<DataSet>, DataError> {
    check_namespace(namespace)?;
    let session = Session::unmanaged(cluster.clone(), stop.clone());
    let action = format!("listing {}", kind.plural());
    let mut sets: BTreeMap<String, SetStats> = BTreeMap::new();
    for_each_member(&session, kind, namespace, |set, index, metadata| {
        if !names.is_empty() && !names.iter().any(|name| name == set) {
            return;
        }
        let stats = sets.entry(set.to_owned()).or_default();
        stats.indices.insert(index);
        // `ownerID` is the index of the first object in this object's group, so its lowest positive value is the group size.
        let owner = metadata["labels"]["ownerID"].as_str();
        if let Some(start) = owner
            .and_then(|text| text.parse().ok())
            .filter(|start| *start > 0)
        {
            stats.second_group = Some(
                stats
                    .second_group
                    .map_or(start, |previous| previous.min(start)),
            );
        }
        if stats.first.as_ref().is_none_or(|(first, _)| index < *first) {
            let name = metadata["name"].as_str().unwrap_or_default();
            stats.first = Some((index, name.to_owned()));
        }
    })
    .await
    .map_err(DataError::api(&action))?;
    let mut data_sets = Vec::with_capacity(sets.len());
    for (name, stats) in sets {
        let total = stats.indices.len() as u64;
        let first = stats.first.map(|(_, name)| name).unwrap_or_default();
        let object = session.get_opt(kind.api_version(), kind.kind(), namespace, &first);
        // The object may have been deleted since it was listed.
        let object = object.await.map_err(DataError::api(&action))?;
        let size = object.map_or(0, |object| payload_bytes(kind, &object));
        data_sets.push(DataSet {
            name,
            namespace: namespace.to_owned(),
            size,
            group_size: stats.second_group.unwrap_or(total),
            total,
        });
    }
    Ok(data_sets)
}
