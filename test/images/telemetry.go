package images

import "github.com/hactl/hactl/test/programs"

// telemetry returns the images of the add-ons logging and monitoring by their repositories. Grafana has
// neither a Go module that builds nor a Debian package.
func telemetry() map[string]Image {
	return map[string]Image{
		// Only the components that the add-on configures.
		"docker.io/otel/opentelemetry-collector-contrib": {
			Programs:   map[string]Source{"/otelcol-contrib": From(programs.Collector, "otelcol-contrib")},
			Entrypoint: []string{"/otelcol-contrib"}, User: "10001:10001",
		},
		"docker.io/victoriametrics/victoria-logs": {
			Programs:   map[string]Source{"/victoria-logs-prod": From(programs.VictoriaLogs, "victoria-logs")},
			Entrypoint: []string{"/victoria-logs-prod"},
		},
		// Debian's, which is a major version older, and has no React pages.
		"quay.io/prometheus/prometheus": {
			Debian:     Debian{Packages: []string{"prometheus"}, Files: []string{"/usr/bin/prometheus"}},
			Entrypoint: []string{"/usr/bin/prometheus"}, User: "nobody", WorkingDir: "/prometheus",
		},
	}
}
