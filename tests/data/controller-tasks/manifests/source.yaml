apiVersion: source.toolkit.fluxcd.io/v1
kind: OCIRepository
metadata: {name: app-$index}
spec: {interval: 1h, url: "oci://registry.example.com/app", ref: {tag: v1}}
