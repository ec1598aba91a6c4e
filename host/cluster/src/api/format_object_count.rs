//! Formats a number of objects for messages.

/// Irregular endings of resource names, with their singular forms. The first match applies.
const ENDINGS: [(&str, &str); 7] = [
    ("endpoints", "endpoints"),
    ("ies", "y"),
    ("sses", "ss"),
    ("uses", "us"),
    ("xes", "x"),
    ("shes", "sh"),
    ("s", ""),
];

/// Formats a count with a resource such as `pods` or `deployments.apps`: `2 pods`, `1 deployment.apps`.
pub fn count_objects(count: u64, resource: &str) -> String {
    let (plural, group) = resource.split_at(resource.find('.').unwrap_or(resource.len()));
    let singular = ENDINGS.iter().find_map(|(ending, singular)| {
        Some(format!("{}{singular}{group}", plural.strip_suffix(ending)?))
    });
    kperf_text::count_as(count, singular.as_deref().unwrap_or(resource), resource)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_object_has_a_singular_resource_name() {
        for (resource, expected) in [
            ("namespaces", "1 namespace"),
            ("endpoints", "1 endpoints"),
            ("leases.coordination.k8s.io", "1 lease.coordination.k8s.io"),
            ("ingresses.networking.k8s.io", "1 ingress.networking.k8s.io"),
            ("ciliumidentities.cilium.io", "1 ciliumidentity.cilium.io"),
            ("sheep.example.com", "1 sheep.example.com"),
        ] {
            assert_eq!(count_objects(1, resource), expected);
            assert_eq!(count_objects(2, resource), format!("2 {resource}"));
        }
    }
}
