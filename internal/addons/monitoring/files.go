package monitoring

import (
	"bytes"
	_ "embed"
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

// Files renders the files that contain no key.
func Files(c *config.Cluster) ([]File, error) {
	conf, err := scrape(c)
	if err != nil {
		return nil, err
	}
	board, err := board()
	if err != nil {
		return nil, err
	}
	return []File{{ConfigFile, conf}, {AlertsFile, alerts}, {BoardFile, board}}, nil
}

// The parts of Prometheus' configuration that are needed here.
type (
	prometheusConfig struct {
		Global        globalConfig   `yaml:"global"`
		RuleFiles     []string       `yaml:"rule_files"`
		ScrapeConfigs []scrapeConfig `yaml:"scrape_configs"`
	}
	globalConfig struct {
		ScrapeInterval     string `yaml:"scrape_interval"`
		EvaluationInterval string `yaml:"evaluation_interval"`
	}
	scrapeConfig struct {
		Job     string    `yaml:"job_name"`
		Scheme  string    `yaml:"scheme"`
		TLS     tlsConfig `yaml:"tls_config"`
		Targets []target  `yaml:"static_configs"`
	}
	tlsConfig struct {
		CA   string `yaml:"ca_file"`
		Cert string `yaml:"cert_file"`
		Key  string `yaml:"key_file"`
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

// scrape renders Prometheus' configuration, with one job for all of c's masters.
func scrape(c *config.Cluster) ([]byte, error) {
	j := scrapeConfig{Job: job + "-" + c.Name, Scheme: "https", TLS: tlsConfig{CAFile, CertFile, KeyFile}}
	for _, m := range c.Masters {
		for _, s := range c.MetricsSources(m) {
			j.Targets = append(j.Targets, target{[]string{c.AgentAddress(m)}, labels{job, c.Name, m.Name, s.Program, config.MetricsPath + s.Program}})
		}
	}
	var b bytes.Buffer
	enc := yaml.NewEncoder(&b)
	enc.SetIndent(2)
	conf := prometheusConfig{globalConfig{"15s", "15s"}, []string{AlertsFile}, []scrapeConfig{j}}
	if err := enc.Encode(conf); err != nil {
		return nil, fmt.Errorf("render %s: %w", ConfigFile, err)
	}
	return b.Bytes(), enc.Close()
}
