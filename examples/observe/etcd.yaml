# yaml-language-server: $schema=../../docs/schemas/load-profile.schema.json
# Measures what writes cost etcd, and aborts if etcd needs too much memory. kubeadm serves etcd's metrics at this URL on
# each control plane node. Use `--set etcd=URL` for another address.
version: 1
description: the cost of writes in etcd
variables:
  etcd: http://127.0.0.1:2381/metrics
observe:
  - name: etcd
    url: $etcd
    metrics: [etcd_mvcc_put_total, etcd_mvcc_db_total_size_in_bytes, etcd_disk_wal_fsync_duration_seconds]
specs:
  - rate: 50
    duration: 30
    requests:
      - request:
          verb: create
          manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map-$unique}}
thresholds:
  - {expression: 'component_memory{component="etcd"} max < 1GiB', abortOnFail: true}
