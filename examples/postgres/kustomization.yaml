# CloudNativePG's own manifest, with an operator that survives the loss of a machine. docs/postgres.md has the steps.
resources: [cnpg-1.31.0.yaml]
patches:
  - target: {kind: Deployment, name: cnpg-controller-manager}
    patch: |-
      - {op: replace, path: /spec/replicas, value: 2}
      - op: add
        path: /spec/template/spec/topologySpreadConstraints
        value:
          - maxSkew: 1
            topologyKey: kubernetes.io/hostname
            whenUnsatisfiable: DoNotSchedule
            nodeTaintsPolicy: Honor
            labelSelector: {matchLabels: {app.kubernetes.io/name: cloudnative-pg}}
      # The second operator takes over after 6 s, not 15.
      - {op: add, path: /spec/template/spec/containers/0/args/-, value: --leader-lease-duration=6}
      - {op: add, path: /spec/template/spec/containers/0/args/-, value: --leader-renew-deadline=5}
