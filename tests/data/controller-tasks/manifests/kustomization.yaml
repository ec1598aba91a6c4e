apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata: {name: app-$index}
spec: {interval: 1h, prune: true, sourceRef: {kind: OCIRepository, name: app-$index}}
