apiVersion: v1
kind: Node
metadata: {name: churn-$run-$index}
spec: {unschedulable: true}
