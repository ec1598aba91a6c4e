//! Creates sets of ConfigMaps with the same names and labels as kperf's `data configmap`.

use kperf_sdk::benchmark::prelude::*;
use kperf_sdk::random::Random;

#[derive(Clone, Copy, Debug)]
pub struct ConfigMapSet<'a> {
    pub namespace: &'a str,
    /// The objects are named `runkperf-cm-<name>-<i>`.
    pub name: &'a str,
    pub total: u32,
    /// Bytes of data in each ConfigMap.
    pub size: u32,
    /// Number of ConfigMaps to create concurrently.
    pub group_size: u32,
}

impl ConfigMapSet<'_> {
    /// Returns the name prefix, to which `-<i>` is appended.
    pub fn prefix(&self) -> String {
        format!("runkperf-cm-{}", self.name)
    }

    fn manifest(&self, index: u32, random: &mut Random) -> Value {
        let letters = b"abcdefghijklmnopqrstuvwxyz";
        let data: String = (0..self.size)
            .filter_map(|_| letters.get(random.below(26) as usize))
            .map(|&letter| char::from(letter))
            .collect();
        json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {
                "namespace": self.namespace,
                "name": format!("{}-{index}", self.prefix()),
                "labels": {
                    "app": "runkperf",
                    "cmName": self.name,
                    "ownerID": (index - index % self.group_size.max(1)).to_string(),
                },
            },
            "data": {"data": data},
        })
    }

    /// Creates the ConfigMaps with a concurrency of `group_size`.
    pub fn create(&self, seed: u64) -> Result<(), Failure> {
        let mut random = Random::new(seed);
        let options = BulkOptions::unpaced("create ConfigMaps", self.group_size.clamp(1, 200))
            .stop_on_failure();
        let bulk = Bulk::unmeasured(&options);
        for index in 0..self.total {
            let create = Operation::create(&self.manifest(index, &mut random));
            bulk.push(&[Action::of(create)])?;
            run::progress("create ConfigMaps", u64::from(index) + 1, self.total.into());
        }
        bulk.finish().map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn config_map_name_labels_and_size_match_kperf() {
        let set = ConfigMapSet {
            namespace: "n",
            name: "x",
            total: 10,
            size: 100,
            group_size: 4,
        };
        let config_map = set.manifest(7, &mut Random::new(1));
        assert_eq!(config_map["metadata"]["name"], "runkperf-cm-x-7");
        assert_eq!(config_map["metadata"]["labels"]["ownerID"], "4");
        assert_eq!(config_map["data"]["data"].as_str().unwrap().len(), 100);
    }
}
