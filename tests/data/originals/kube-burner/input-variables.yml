# Checks how templates render input variables, including one named like a kube-burner variable.
jobs:
- name: variables
  namespace: variables
  namespacedIterations: false
  jobIterations: 2
  qps: 50
  burst: 50
  objects:
  - {objectTemplate: objects/variables.yml, replicas: 2, inputVars: {prefix: a, nested: {size: 3}, list: [1, x]}}
  - {objectTemplate: objects/variables.yml, replicas: 1, inputVars: {prefix: b, nested: {size: 4}, list: [], Replica: 9}}
