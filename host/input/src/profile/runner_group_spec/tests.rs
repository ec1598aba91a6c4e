use super::*;

fn read(text: &str) -> Result<GroupFile, String> {
    parse_group(text, Path::new("group.yaml"), false, &Overrides::default())
        .map_err(|error| error.to_string())
}

const PROFILE: &str = "
loadProfile:
  version: 1
  description: lists
  specs:
    - rate: 10
      total: 100
      conns: 2
      client: 4
      requests:
        - shares: 1
          staleList: {version: v1, resource: pods}
";

#[test]
fn parses_kperf_runner_group_file() {
    let file = read(&format!(
        "count: 10\nnodeAffinity:\n  node-pool: [a, b]\nserviceAccount: sa\nownerReference: v1:Pod:p:u{PROFILE}"
    ))
    .unwrap();
    assert_eq!(file.count, 10);
    assert_eq!(
        file.affinity,
        [("node-pool".to_owned(), vec!["a".to_owned(), "b".to_owned()])]
    );
    assert_eq!(file.service_account.as_deref(), Some("sa"));
    assert_eq!(file.owner.as_deref(), Some("v1:Pod:p:u"));
    assert_eq!(file.profile.specs[0].rate, Some(10.0));
    assert_eq!(file.location("count"), "group.yaml:1:1: count");
}

#[test]
fn parses_kperf_host_extension_keys() {
    let file = read(&format!(
        "name: lists\ncount: 2\nlabels: {{team: a}}\ntolerations: [{{operator: Exists}}]\n\
         resources: {{requests: {{cpu: 1}}}}\ngrants: ['get:pods']\nreadyTimeout: 1.5\nreportParts: 3{PROFILE}"
    ))
    .unwrap();
    assert_eq!(file.name.as_deref(), Some("lists"));
    assert_eq!(file.labels["team"], "a");
    assert_eq!(file.tolerations.len(), 1);
    assert_eq!(file.resources["requests"]["cpu"], 1);
    assert_eq!(file.ready_timeout, Some(Duration::from_millis(1500)));
    assert_eq!(file.report_parts, Some(3));
}

#[test]
fn reports_all_problems_with_line_numbers() {
    let invalid = PROFILE
        .replace("rate: 10", "rat: 10")
        .replace("conns: 2", "conns: x");
    let message = read(&format!("cuont: 10\nnodeAffinity: [a]{invalid}")).unwrap_err();
    for part in [
        "group.yaml:1:1: cuont: unknown key; did you mean `count`?",
        "group.yaml:2:1: nodeAffinity: must be a mapping",
        "count: is required, and must be between 1 and 100000",
        "group.yaml:7:7: specs[0].rat: unknown key; did you mean `rate`?",
        "group.yaml:9:7: specs[0].conns: must be an integer",
    ] {
        assert!(message.contains(part), "{part}\n---\n{message}");
    }
    let message = read("count: 1").unwrap_err();
    assert!(message.contains("needs a load profile"), "{message}");
    let message = read("[]").unwrap_err();
    assert!(message.contains("a mapping with `count`"), "{message}");
}
