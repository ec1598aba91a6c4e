apiVersion: v1
kind: Secret
metadata:
  name: secret-{{.Iteration}}
  namespace: "{{.place}}"
type: Opaque
