# Checks the request rate when the client rate limit is the bottleneck. A patch takes two requests.
name: clients
tuningSets:
- name: workers
  parallelismLimitedLoad: {parallelismLimit: 20}
steps:
{{range $value := Loop 5}}
- name: Round {{$value}}
  phases:
  - namespaceRange: {min: 1, max: 1}
    replicasPerNamespace: 60
    tuningSet: workers
    objectBundle:
    - {basename: cm, objectTemplatePath: objects/configmap.yaml, templateFillMap: {Value: "round {{$value}}"}}
{{end}}
