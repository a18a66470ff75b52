extensions:
  file_storage: {directory: /var/lib/otelcol, fsync: true, recreate: true}
  {{- if .CredentialsSecret}}
  basicauth:
    client_auth: {username: "${env:ELASTICSEARCH_USERNAME}", password: "${env:ELASTICSEARCH_PASSWORD}"}
  {{- end}}

receivers:
  filelog:
    # With the rotated files: lines may have moved there while the collector was down.
    include: [/var/log/pods/*/*/*.log, /var/log/pods/*/*/*.log.*]
    exclude: [/var/log/pods/*/*/*.gz, /var/log/pods/*/*/*.tmp, /var/log/pods/hactl-logging_collector-*/*/*]
    start_at: beginning
    poll_interval: 1s
    include_file_name: false
    include_file_path: true
    storage: file_storage
    retry_on_failure: {enabled: true, max_elapsed_time: 0s}
    resource: {host.name: "${env:NODE_NAME}", source: container}
    operators:
      - {type: container}
  otlp/masters:
    protocols:
      http:
        endpoint: ":4318"
        # Only masters have certificates from this CA.
        tls:
          cert_file: /etc/certificate/tls.crt
          key_file: /etc/certificate/tls.key
          reload_interval: 1m
          client_ca_file: /etc/certificate/ca.crt
          client_ca_file_reload: true
  {{- if .URL}}
  otlp/relay:
    protocols:
      http: {endpoint: "127.0.0.1:4319"}

# The exporter opensearch drops what it cannot deliver. This connector makes its errors temporary, so
# that the exporters before the relay try again.
connectors:
  failover: {priority_levels: [[logs/elasticsearch]], retry_interval: 2s, sending_queue: {enabled: false}}
  {{- end}}

{{$to := "http://store:9428/insert/opentelemetry/v1/logs"}}
{{- if .URL}}{{$to = "http://127.0.0.1:4319/v1/logs"}}{{end -}}
exporters:
  # When the queue is full, the files are not read any further.
  otlp_http/containers:
    logs_endpoint: {{$to}}
    retry_on_failure: {initial_interval: 1s, max_interval: 15s, max_elapsed_time: 0s}
    sending_queue:
      storage: file_storage
      sizer: bytes
      queue_size: 268435456
      block_on_overflow: true
      num_consumers: 1
      batch: {sizer: bytes, min_size: 524288, max_size: 4194304, flush_timeout: 1s}
  # No queue: a master learns whether the store has its lines, and they stay off the nodes' disks.
  otlp_http/masters:
    logs_endpoint: {{$to}}
    retry_on_failure: {enabled: false}
    sending_queue: {enabled: false}
  {{- if .URL}}
  opensearch:
    http:
      endpoint: {{json .URL}}
      timeout: 25s
      {{- if .CredentialsSecret}}
      auth: {authenticator: basicauth}
      {{- end}}
      {{- if .CASecret}}
      tls: {ca_file: /etc/elasticsearch/ca.crt}
      {{- end}}
    logs_index: {{json .Index}}
    logs_index_time_format: yyyy.MM.dd
    retry_on_failure: {enabled: false}
    sending_queue: {enabled: false}
  {{- end}}

service:
  extensions: [file_storage{{if .CredentialsSecret}}, basicauth{{end}}]
  telemetry:
    logs: {disable_stacktrace: true}
    metrics: {level: none}
  pipelines:
    logs/containers: {receivers: [filelog], exporters: [otlp_http/containers]}
    logs/masters: {receivers: [otlp/masters], exporters: [otlp_http/masters]}
    {{- if .URL}}
    logs/relay: {receivers: [otlp/relay], exporters: [failover]}
    logs/elasticsearch: {receivers: [failover], exporters: [opensearch]}
    {{- end}}
