package images

import (
	"context"
	"path/filepath"

	"github.com/hactl/hactl/test/programs"
)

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
		// conda-forge's, a major version older. Debian's is built without Kubernetes' service discovery.
		"quay.io/prometheus/prometheus": {
			Programs:   map[string]Source{"/bin/prometheus": prometheus},
			Entrypoint: []string{"/bin/prometheus"}, User: "nobody", WorkingDir: "/prometheus", Shell: true,
		},
	}
}

func prometheus(ctx context.Context) (string, error) {
	prefix, err := programs.Conda(ctx, "prometheus", "2.34.0")
	return filepath.Join(prefix, "bin", "prometheus"), err
}
