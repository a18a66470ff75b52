package builtin

import (
	"cmp"
	_ "embed"
	"fmt"
	"strings"
	"text/template"

	"github.com/hactl/hactl/internal/addons/monitoring"
	"github.com/hactl/hactl/internal/config"
)

// What the agents need to know of the add-ons logging and monitoring.
const (
	LoggingNamespace    = "hactl-logging"
	MonitoringNamespace = "hactl-monitoring"

	// CertificateSecret is in both namespaces, and empty in the manifests. The agents write tls.crt,
	// tls.key and ca.crt to it; the pods wait for them.
	CertificateSecret = "certificate"

	CollectorService = "collector" // takes the masters' logs
	CollectorPort    = "4318"
	CollectorHost    = CollectorService + "." + LoggingNamespace + ".svc" // the name in its certificate
)

// The names that the add-on metrics shares with the agents.
const (
	MetricsSecret = "metrics-server-certificate"     // in kube-system; it is like CertificateSecret
	MetricsHost   = "metrics-server.kube-system.svc" // the name in its certificate
)

// collectorConfig is a template, like a manifest. The collector expands ${…} in it, which is why
// package config allows no dollar sign in the values.
//
//go:embed manifests/logging-collector.yaml
var collectorConfig string

func logging(c *config.Cluster) (any, error) {
	es := c.Addons.Logging.Elasticsearch
	es.Index = cmp.Or(es.Index, "hactl-logs")
	t, err := template.New("collector").Funcs(template.FuncMap{"json": toJSON}).Parse(collectorConfig)
	if err != nil {
		return nil, err
	}
	var conf strings.Builder
	err = t.Execute(&conf, es)
	return map[string]any{
		"Config": conf.String(), "Elasticsearch": es, "Store": storeOf(c, LoggingNamespace, "store", c.Addons.Logging.Storage),
	}, err
}

func prometheus(c *config.Cluster) (any, error) {
	files, err := monitoring.PodFiles(c)
	texts := map[string]string{}
	for _, f := range files {
		texts[f.Name] = string(f.Text)
	}
	return map[string]any{
		"Config": texts[monitoring.ConfigFile], "Alerts": texts[monitoring.AlertsFile], "Board": texts[monitoring.BoardFile],
		"Grafana": !c.Addons.Monitoring.WithoutGrafana, "Store": storeOf(c, MonitoringNamespace, "prometheus", c.Addons.Monitoring.Storage),
	}, err
}

// store is a single pod with data, for the templates in telemetry.yaml.
type store struct {
	config.Storage
	Namespace, Name string
	Home            string // the node that it returns to if it may run on any; empty: none is known
	Hours           string // the retention
	Bytes           int64  // above which it deletes old data; merging needs the rest of Size
}

func storeOf(c *config.Cluster, namespace, name string, s config.Storage) store {
	s = s.OrDefaults()
	st := store{Storage: s, Namespace: namespace, Name: name, Hours: fmt.Sprintf("%.0fh", s.Retention.Hours()), Bytes: int64(s.Size) / 5 * 4}
	switch {
	case s.Class != "":
	case len(c.Workers) > 0:
		st.Home = c.Workers[0].Name
	case len(c.Masters) > 0 && c.MastersAsNodes == config.MastersSchedulable:
		st.Home = c.Masters[0].Name
	}
	if c.Kubernetes.ShutdownGracePeriod > 0 { // a reboot then ends the pod, and its successor must wait for the node
		st.Node = cmp.Or(st.Node, st.Home)
	}
	return st
}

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
	const script = `for a; do shift; case $a in --storage.tsdb.retention.size=*) a=${a%=*}=$(du -sk /prometheus | awk '{print $1 + 1}')KB; esac; ` +
		`set -- "$@" "$a"; done
exec /bin/prometheus "$@"`
	return Store{MonitoringNamespace, "prometheus", "prometheus/prometheus", func(int64) []string {
		return []string{"/bin/sh", "-c", script, "sh"}
	}}
}
