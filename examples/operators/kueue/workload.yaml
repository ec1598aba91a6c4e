apiVersion: kueue.x-k8s.io/v1beta2
kind: Workload
metadata: {name: cpu$cpu-$index}
spec:
  queueName: queue
  podSets:
    - name: main
      count: 1
      template:
        spec:
          restartPolicy: Never
          containers:
            - name: task
              image: registry.k8s.io/pause:3.10
              resources: {requests: {cpu: $cpu}}
