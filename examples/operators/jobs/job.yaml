apiVersion: batch/v1
kind: Job
metadata: {name: job-$index}
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: task
          image: registry.k8s.io/pause:3.10
          # Prints the version, and exits.
          args: [-v]
