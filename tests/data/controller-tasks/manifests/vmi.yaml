apiVersion: kubevirt.io/v1
kind: VirtualMachineInstance
metadata: {name: vmi-$index}
spec: {domain: {devices: {}, memory: {guest: 64Mi}}}
