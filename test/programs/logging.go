package programs

import "path/filepath"

// Collector is the OpenTelemetry Collector, for the lab's image of the logging add-on. CI does not build it.
func Collector(root string) (Set, error) {
	module := filepath.Join(root, "test", "images", "otelcol")
	version, err := required(module, "go.opentelemetry.io/collector/otelcol")
	return Set{
		Name: "collector", Module: module, Version: version, Programs: []Program{{Name: "otelcol-contrib", Package: "."}},
		// It has 600 packages and little to do, so it is not optimized. The standard library is compiled already.
		Flags: []string{"-gcflags=all=" + unoptimized, "-gcflags=std=" + noDebugInfo},
	}, err
}

// VictoriaLogs is that add-on's store. CI does not build it.
func VictoriaLogs(root string) (Set, error) {
	const source = "github.com/VictoriaMetrics/VictoriaLogs"
	module := filepath.Join(root, "test", "images", "victorialogs")
	version, err := required(module, source)
	return Set{Name: "victorialogs", Module: module, Version: version, Programs: []Program{{Name: "victoria-logs", Package: source + "/app/victoria-logs"}}}, err
}
