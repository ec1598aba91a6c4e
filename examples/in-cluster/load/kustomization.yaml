apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: kperf-host
labels:
  - pairs: {app.kubernetes.io/name: kperf-host}
    includeSelectors: false
resources:
  - namespace.yaml
  - rbac.yaml
  - report.yaml
  - job.yaml
configMapGenerator:
  - name: kperf-profile
    files: [profile.yaml]
# Set this to your image.
images:
  - name: kperf-host
    newTag: latest
