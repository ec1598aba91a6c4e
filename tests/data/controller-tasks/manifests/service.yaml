apiVersion: v1
kind: Service
metadata: {name: service-$index}
spec: {clusterIP: None}
