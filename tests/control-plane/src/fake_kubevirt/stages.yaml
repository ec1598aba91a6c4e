# kwok stages that simulate KubeVirt: an instance moves through its phases, each timestamped as by virt-controller
# (KubeVirt truncates to seconds; these stages do not), and a deleted instance succeeds before it is removed. No launcher pods.
apiVersion: kwok.x-k8s.io/v1alpha1
kind: Stage
metadata: {name: vmi-pending}
spec:
  resourceRef: {apiGroup: kubevirt.io/v1, kind: VirtualMachineInstance}
  selector:
    matchExpressions:
    - {key: .metadata.deletionTimestamp, operator: DoesNotExist}
    - {key: .status.phase, operator: DoesNotExist}
  next:
    # A single patch: with two, the first watch event would show an instance without a phase and trigger this stage again.
    patches:
    - type: merge
      template: |
        {{ $now := Now }}
        metadata:
          finalizers: [foregroundDeleteVirtualMachine]
        status:
          phase: Pending
          phaseTransitionTimestamps:
          - {phase: Pending, phaseTransitionTimestamp: {{ $now | Quote }}}
          conditions:
          - {type: Ready, status: "False", reason: PodNotExists, lastTransitionTime: {{ $now | Quote }}}
---
apiVersion: kwok.x-k8s.io/v1alpha1
kind: Stage
metadata: {name: vmi-scheduling}
spec:
  resourceRef: {apiGroup: kubevirt.io/v1, kind: VirtualMachineInstance}
  selector:
    matchExpressions:
    - {key: .metadata.deletionTimestamp, operator: DoesNotExist}
    - {key: .status.phase, operator: In, values: [Pending]}
  delay: {durationMilliseconds: 20, jitterDurationMilliseconds: 60}
  next:
    patches:
    - root: status
      type: merge
      template: |
        {{ $now := Now }}
        phase: Scheduling
        phaseTransitionTimestamps:
        {{ range .status.phaseTransitionTimestamps }}
        - {phase: {{ .phase | Quote }}, phaseTransitionTimestamp: {{ .phaseTransitionTimestamp | Quote }}}
        {{ end }}
        - {phase: Scheduling, phaseTransitionTimestamp: {{ $now | Quote }}}
---
apiVersion: kwok.x-k8s.io/v1alpha1
kind: Stage
metadata: {name: vmi-scheduled}
spec:
  resourceRef: {apiGroup: kubevirt.io/v1, kind: VirtualMachineInstance}
  selector:
    matchExpressions:
    - {key: .metadata.deletionTimestamp, operator: DoesNotExist}
    - {key: .status.phase, operator: In, values: [Scheduling]}
  delay: {durationMilliseconds: 20, jitterDurationMilliseconds: 60}
  next:
    patches:
    - root: status
      type: merge
      template: |
        {{ $now := Now }}
        phase: Scheduled
        nodeName: node-0
        phaseTransitionTimestamps:
        {{ range .status.phaseTransitionTimestamps }}
        - {phase: {{ .phase | Quote }}, phaseTransitionTimestamp: {{ .phaseTransitionTimestamp | Quote }}}
        {{ end }}
        - {phase: Scheduled, phaseTransitionTimestamp: {{ $now | Quote }}}
---
apiVersion: kwok.x-k8s.io/v1alpha1
kind: Stage
metadata: {name: vmi-running}
spec:
  resourceRef: {apiGroup: kubevirt.io/v1, kind: VirtualMachineInstance}
  selector:
    matchExpressions:
    - {key: .metadata.deletionTimestamp, operator: DoesNotExist}
    - {key: .status.phase, operator: In, values: [Scheduled]}
  delay: {durationMilliseconds: 20, jitterDurationMilliseconds: 60}
  next:
    patches:
    - root: status
      type: merge
      template: |
        {{ $now := Now }}
        phase: Running
        phaseTransitionTimestamps:
        {{ range .status.phaseTransitionTimestamps }}
        - {phase: {{ .phase | Quote }}, phaseTransitionTimestamp: {{ .phaseTransitionTimestamp | Quote }}}
        {{ end }}
        - {phase: Running, phaseTransitionTimestamp: {{ $now | Quote }}}
        conditions:
        - {type: Ready, status: "True", lastTransitionTime: {{ $now | Quote }}}
---
apiVersion: kwok.x-k8s.io/v1alpha1
kind: Stage
metadata: {name: vmi-succeeded}
spec:
  resourceRef: {apiGroup: kubevirt.io/v1, kind: VirtualMachineInstance}
  selector:
    matchExpressions:
    - {key: .metadata.deletionTimestamp, operator: Exists}
    - {key: .status.phase, operator: NotIn, values: [Succeeded]}
  next:
    patches:
    - root: status
      type: merge
      template: |
        phase: Succeeded
---
apiVersion: kwok.x-k8s.io/v1alpha1
kind: Stage
metadata: {name: vmi-delete}
spec:
  resourceRef: {apiGroup: kubevirt.io/v1, kind: VirtualMachineInstance}
  selector:
    matchExpressions:
    - {key: .metadata.deletionTimestamp, operator: Exists}
    - {key: .status.phase, operator: In, values: [Succeeded]}
  delay: {durationMilliseconds: 20}
  next:
    finalizers: {empty: true}
