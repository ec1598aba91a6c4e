# As flux-benchmark: installs pairs of a source and its Kustomization, and then upgrades them.
operator: Flux pairs
count: 1000
rate: 0
timeout: 10m
ready: {condition: Ready}
failed: [{condition: Stalled}]
classes:
  - name: source
    file: manifests/source.yaml
    update: {spec: {ref: {tag: v2}}}
  - name: kustomization
    file: manifests/kustomization.yaml
    update: {spec: {commonMetadata: {labels: {version: v2}}}}
thresholds:
  - update_to_reconciled{class="kustomization"} max < 5m
