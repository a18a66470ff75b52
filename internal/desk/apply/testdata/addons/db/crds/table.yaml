apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: tables.db.example.com}
spec:
  group: db.example.com
  scope: Namespaced
  names: {kind: Table, plural: tables}
  versions:
    - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}
