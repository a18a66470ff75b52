package monitoring

import (
	"bytes"
	_ "embed"
	"errors"
	"fmt"

	"go.yaml.in/yaml/v3"

	"github.com/hactl/hactl/internal/config"
)

// The names of the files, by which they also refer to each other.
const (
	ConfigFile = "prometheus.yml"
	AlertsFile = "hactl-alerts.yml"
	BoardFile  = "hactl-board.json"
	CAFile     = "hactl-ca.crt" // the CA of the agents' certificates
	CertFile   = "hactl-reader.crt"
	KeyFile    = "hactl-reader.key"
)

// job is the value of the label job in all clusters' series. The alerts and the dashboard select by it.
const job = "hactl"

//go:embed alerts.yml
var alerts []byte

// File is a file to write or print.
type File struct {
	Name string
	Text []byte
}

// Files renders the files that contain no key, for a Prometheus outside the cluster.
func Files(c *config.Cluster) ([]File, error) {
	return files(scrape(c, tlsConfig{CAFile, CertFile, KeyFile}))
}

// PodFiles renders them for the add-on's pod, which also scrapes the kubelets' cAdvisor, and has its
// certificate in /etc/certificate.
func PodFiles(c *config.Cluster) ([]File, error) {
	const own, account = "/etc/certificate/", "/var/run/secrets/kubernetes.io/serviceaccount/"
	conf := scrape(c, tlsConfig{own + "ca.crt", own + "tls.crt", own + "tls.key"})
	conf.ScrapeConfigs = append(conf.ScrapeConfigs, scrapeConfig{
		Job: "cadvisor", Scheme: "https", Path: "/metrics/cadvisor", TLS: tlsConfig{CA: account + "ca.crt"},
		Authorization: object{"credentials_file": account + "token"},
		Discovery:     []object{{"role": "node"}},
		Relabel: []object{
			{"source_labels": []string{"__meta_kubernetes_node_name"}, "target_label": "node"},
			{"replacement": c.Name, "target_label": "cluster"},
		},
	})
	if to := c.Addons.Monitoring.Alertmanagers; len(to) > 0 {
		conf.Alerting = object{"alertmanagers": []object{{"static_configs": []object{{"targets": to}}}}}
	}
	return files(conf)
}

func files(conf prometheusConfig) ([]File, error) {
	var b bytes.Buffer
	enc := yaml.NewEncoder(&b)
	enc.SetIndent(2)
	if err := errors.Join(enc.Encode(conf), enc.Close()); err != nil {
		return nil, fmt.Errorf("render %s: %w", ConfigFile, err)
	}
	board, err := board()
	if err != nil {
		return nil, err
	}
	return []File{{ConfigFile, b.Bytes()}, {AlertsFile, alerts}, {BoardFile, board}}, nil
}

// The parts of Prometheus' configuration that are needed here.
type (
	prometheusConfig struct {
		Global        globalConfig   `yaml:"global"`
		RuleFiles     []string       `yaml:"rule_files"`
		ScrapeConfigs []scrapeConfig `yaml:"scrape_configs"`
		Alerting      object         `yaml:"alerting,omitempty"`
	}
	globalConfig struct {
		ScrapeInterval     string `yaml:"scrape_interval"`
		EvaluationInterval string `yaml:"evaluation_interval"`
	}
	scrapeConfig struct {
		Job     string    `yaml:"job_name"`
		Scheme  string    `yaml:"scheme"`
		TLS     tlsConfig `yaml:"tls_config"`
		Targets []target  `yaml:"static_configs,omitempty"`

		Path          string   `yaml:"metrics_path,omitempty"`
		Authorization object   `yaml:"authorization,omitempty"`
		Discovery     []object `yaml:"kubernetes_sd_configs,omitempty"`
		Relabel       []object `yaml:"relabel_configs,omitempty"`
	}
	tlsConfig struct {
		CA   string `yaml:"ca_file"`
		Cert string `yaml:"cert_file,omitempty"`
		Key  string `yaml:"key_file,omitempty"`
	}
	target struct {
		Addresses []string `yaml:"targets,flow"`
		Labels    labels   `yaml:"labels,flow"`
	}
	labels struct {
		Job     string `yaml:"job"`
		Cluster string `yaml:"cluster"`
		Master  string `yaml:"master"`
		Program string `yaml:"program"`
		Path    string `yaml:"__metrics_path__"`
	}
)

// scrape returns Prometheus' configuration, with one job for all of c's masters.
func scrape(c *config.Cluster, keys tlsConfig) prometheusConfig {
	j := scrapeConfig{Job: job + "-" + c.Name, Scheme: "https", TLS: keys}
	for _, m := range c.Masters {
		for _, s := range c.MetricsSources(m) {
			j.Targets = append(j.Targets, target{[]string{c.AgentAddress(m)}, labels{job, c.Name, m.Name, s.Program, config.MetricsPath + s.Program}})
		}
	}
	return prometheusConfig{Global: globalConfig{"15s", "15s"}, RuleFiles: []string{AlertsFile}, ScrapeConfigs: []scrapeConfig{j}}
}
