package config

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"time"
)

// Logging configures the add-on that collects the logs of containers and masters.
type Logging struct {
	Addon
	Storage       Storage       `yaml:"storage,omitdefault"`       // of its own store
	Elasticsearch Elasticsearch `yaml:"elasticsearch,omitdefault"` // replaces that store
}

// Elasticsearch is the user's Elasticsearch or OpenSearch. The Secrets are in the add-on's namespace.
type Elasticsearch struct {
	URL               string `yaml:"url,omitdefault"`               // empty: none
	Index             string `yaml:"index,omitdefault"`             // the prefix of the daily indices; empty: hactl-logs
	CredentialsSecret string `yaml:"credentialsSecret,omitdefault"` // has username and password; empty: none are sent
	CASecret          string `yaml:"caSecret,omitdefault"`          // has ca.crt; empty: the public CAs
}

// Monitoring configures the add-on with Prometheus and Grafana.
type Monitoring struct {
	Addon
	Storage        Storage  `yaml:"storage,omitdefault"`
	Alertmanagers  []string `yaml:"alertmanagers,omitdefault"` // HOST:PORT, over plain HTTP
	WithoutGrafana bool     `yaml:"withoutGrafana,omitdefault"`
}

// Storage says where an add-on keeps its data, and how much of it.
type Storage struct {
	Class     string        `yaml:"class,omitdefault"`     // a StorageClass; empty: a directory on the node
	Node      string        `yaml:"node,omitdefault"`      // the only node to run on; empty: any
	Size      Size          `yaml:"size,omitdefault"`      // 0: 10Gi
	Retention time.Duration `yaml:"retention,omitdefault"` // 0: a week
}

// OrDefaults returns s with the defaults in place of zeros.
func (s Storage) OrDefaults() Storage {
	s.Size, s.Retention = cmp.Or(s.Size, 10<<30), cmp.Or(s.Retention, 7*24*time.Hour)
	return s
}

// The limits of Storage. VictoriaLogs refuses to start with a shorter retention.
const (
	minStorage   Size = 1 << 30
	minRetention      = 24 * time.Hour
	maxRetention      = 10 * 365 * 24 * time.Hour
)

var (
	objectName = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$`)
	indexName  = regexp.MustCompile(`^[a-z0-9][-a-z0-9_.]{0,199}$`)
	hostOrIP   = regexp.MustCompile(`^[-a-zA-Z0-9_.:]+$`)
	plainPath  = regexp.MustCompile(`^[-a-zA-Z0-9_./]*$`)
)

func (k *checker) telemetry(a Addons) {
	k.storage("addons.logging.storage", a.Logging.Storage)
	k.storage("addons.monitoring.storage", a.Monitoring.Storage)
	k.elasticsearch(a.Logging)
	for i, address := range a.Monitoring.Alertmanagers {
		host, port, _ := net.SplitHostPort(address)
		if !isPort(port) || !hostOrIP.MatchString(host) {
			k.bad(fmt.Sprintf("addons.monitoring.alertmanagers[%d]", i), address, "must be HOST:PORT")
		}
	}
}

func (k *checker) storage(path string, s Storage) {
	k.object(path+".class", s.Class, "a StorageClass")
	k.object(path+".node", s.Node, "a node")
	s = s.OrDefaults()
	if s.Size < minStorage {
		k.bad(path+".size", s.Size.String(), "must be at least %s", minStorage)
	}
	if s.Retention < minRetention || s.Retention > maxRetention {
		k.bad(path+".retention", s.Retention.String(), "must be from 24h to ten years")
	}
}

func (k *checker) elasticsearch(l Logging) {
	const path = "addons.logging.elasticsearch"
	e := l.Elasticsearch
	if e == (Elasticsearch{}) {
		return
	}
	// The value is not quoted: it may contain a password.
	switch u, err := url.Parse(e.URL); {
	case err == nil && u.User != nil:
		k.bad(path+".url", "", "must not contain credentials: put them into a Secret, and name it in credentialsSecret")
	case err != nil || !isHTTP(u) || !hostOrIP.MatchString(u.Hostname()) || !plainPath.MatchString(u.Path) || u.RawQuery != "" || u.Fragment != "":
		k.bad(path+".url", "", "must be https://HOST[:PORT][/PATH], or the same with http")
	case u.Scheme == "http" && e.CASecret != "":
		k.bad(path+".caSecret", e.CASecret, "needs an https URL")
	}
	if e.Index != "" && !indexName.MatchString(e.Index) {
		k.bad(path+".index", e.Index, "must be at most 200 lower-case letters, digits, hyphens, underscores and dots, with a letter or digit first")
	}
	k.object(path+".credentialsSecret", e.CredentialsSecret, "a Secret")
	k.object(path+".caSecret", e.CASecret, "a Secret")
	if l.Storage != (Storage{}) {
		k.bad("addons.logging.storage", "", "has no effect with elasticsearch: remove it, and set the retention in that server")
	}
}

// object checks the name of an optional Kubernetes object.
func (k *checker) object(path, name, what string) {
	if valid := len(name) <= 253 && objectName.MatchString(name); name != "" && !valid {
		k.bad(path, name, "must be the name of %s: lower-case letters, digits, hyphens and dots", what)
	}
}
