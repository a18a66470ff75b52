# PostgreSQL on three machines. Clients use the Service db-rw, and the password in the Secret db-app.
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata: {name: db}
spec:
  instances: 3
  imageName: ghcr.io/cloudnative-pg/postgresql:15-minimal-bookworm
  storage: {size: 1Gi}
  affinity: {podAntiAffinityType: required}
  inheritedMetadata:
    annotations: {hactl.dev/fail-over: "true"} # the operator learns of a lost primary after 2 s, not 50
  postgresql:
    # A commit is on two machines before it is acknowledged, and only a standby that has it is promoted.
    synchronous: {method: any, number: 1, failoverQuorum: true}
    # The remaining lines only shorten timers.
    parameters: {wal_receiver_timeout: 2s, wal_retrieve_retry_interval: 500ms}
  probes:
    startup: {periodSeconds: 2}
    readiness: {periodSeconds: 2, failureThreshold: 5}
    # The last two lines shorten the lease from 15 s to 4. Enable both or neither, and only on machines that are never overloaded.
    # liveness: {isolationCheck: {requestTimeout: 900, connectionTimeout: 900}}
  # primaryLease: {leaseDurationSeconds: 4, renewDeadlineSeconds: 2, retryPeriodSeconds: 1}
