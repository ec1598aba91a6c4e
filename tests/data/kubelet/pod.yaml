apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
data: {key: value}
---
apiVersion: v1
kind: Secret
metadata: {name: token}
stringData: {key: value}
---
apiVersion: v1
kind: Pod
metadata: {name: pause}
spec:
  nodeName: node3
  containers:
    - name: pause
      image: localhost/pause:1
      volumeMounts: [{name: settings, mountPath: /settings}, {name: token, mountPath: /token}]
  volumes: [{name: settings, configMap: {name: settings}}, {name: token, secret: {secretName: token}}]
