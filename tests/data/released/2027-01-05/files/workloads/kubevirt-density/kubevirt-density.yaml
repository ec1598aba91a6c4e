# Creates 100 VM instances at 20 per second, waits until all are running, and deletes them.
# Rate limits across all requests; 0 = unlimited.
globalConfig:
  qps: 0
  burst: 0

workloads:
  - name: kubevirt-density-100
    iterationCount: 1
    # Wait after each iteration.
    iterationInterval: 0
    # Wait until all objects of an iteration are running, then delete them, and wait until they are gone.
    iterationCreationWait: true
    iterationCleanup: true
    iterationDeletionWait: true
    # All iterations share one namespace, kubevirt-density-1.
    namespacedIterations: false
    maxWaitTimeout: 30m
    # Creation rate per second, and burst.
    qps: 20
    burst: 20
    waitWhenFinished: 30s
    objects:
      - templateFile: templates/vmi-ephemeral.yaml
        replicas: 100
        inputVars:
          # If empty, uses the top-level containerPrefix and containerTag, or their defaults.
          containerPrefix: ""
          containerImg: cirros-container-disk-demo
          containerTag: ""
          # The prefix of the namespace.
          namespace: kubevirt-density
