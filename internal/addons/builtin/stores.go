package builtin

import "fmt"

// Store is the Deployment that holds an add-on's data. Its container has the same name.
type Store struct {
	Namespace, Name string
	Image           string // without a registry or a tag
	// Capped returns a command for that image, with which the store leaves reserve bytes of its disk free.
	Capped func(reserve int64) []string
}

// LogStore takes no more lines once the free space is down to the reserve. The flag overrides the manifest's variable.
func LogStore() Store {
	return Store{LoggingNamespace, "store", "victoriametrics/victoria-logs", func(reserve int64) []string {
		return []string{"/victoria-logs-prod", fmt.Sprint("-storage.minFreeDiskSpaceBytes=", max(reserve, 2<<30))}
	}}
}

// MetricsStore has no setting for free space, so its limit becomes its present size. It goes on scraping and alerting.
func MetricsStore() Store {
	const script = `for a; do shift; case $a in --storage.tsdb.retention.size=*) a=${a%=*}=$(du -sk /prometheus | awk '{print $1 + 1}')KB; esac; set -- "$@" "$a"; done
exec /bin/prometheus "$@"`
	return Store{MonitoringNamespace, "prometheus", "prometheus/prometheus", func(int64) []string {
		return []string{"/bin/sh", "-c", script, "sh"}
	}}
}
