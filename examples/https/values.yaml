# For cert-manager's chart, which leaves out its CRDs by default.
crds: {enabled: true}
