# A kind cluster for the real-node tests, used by .github/workflows/real-nodes.yml. Paths are relative to the repository.
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
nodes:
  - role: control-plane
    extraMounts:
      - {hostPath: ./target/kind, containerPath: /etc/kperf}
    kubeadmConfigPatches:
      - |
        kind: ClusterConfiguration
        apiServer:
          extraArgs:
            admission-control-config-file: /etc/kperf/admission.yaml
            audit-policy-file: /etc/kperf/audit-policy.yaml
            audit-log-path: /etc/kperf/audit.log
            audit-log-maxsize: "10000"
          extraVolumes:
            - {name: kperf, hostPath: /etc/kperf, mountPath: /etc/kperf}
  - role: worker
    labels: {node-lifecycle: on-demand, pool: load, topology.kubernetes.io/zone: zone1}
  - role: worker
    labels: {node-lifecycle: on-demand, pool: load, topology.kubernetes.io/zone: zone1}
  - role: worker
    labels: {node-lifecycle: on-demand, pool: load, topology.kubernetes.io/zone: zone2}
