# yaml-language-server: $schema=../../docs/schemas/incident.schema.json
# Custom resources are stored in one version. Every read of another version waits for the conversion webhook.
# https://github.com/crossplane-contrib/provider-upjet-gcp/issues/848
incident: a conversion webhook gets slow
variables: {delay: 50ms}
setup:
  - manifest:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: widgets.$namespace.example.com}
      spec:
        group: $namespace.example.com
        scope: Namespaced
        names: {kind: Widget, listKind: WidgetList, plural: widgets, singular: widget}
        versions:
          - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}
          - {name: v2, served: true, storage: false, schema: {openAPIV3Schema: {type: object}}}
  - manifest: {apiVersion: $namespace.example.com/v1, kind: Widget, metadata: {name: one, namespace: $namespace}}
loads:
  - name: reads of the stored version
    rate: 20
    client: 40
    conns: auto
    requests:
      - request: {path: /apis/$namespace.example.com/v1/namespaces/$namespace/widgets/one}
  - name: reads of the other version
    rate: 20
    client: 40
    conns: auto
    requests:
      - request: {path: /apis/$namespace.example.com/v2/namespaces/$namespace/widgets/one}
disruptions:
  - name: conversion
    webhook: {delay: $delay, converts: widgets.$namespace.example.com}
