package pki

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"

	"go.yaml.in/yaml/v3"
)

// Kubeconfig is the content of a kubeconfig: one cluster, one user with a client certificate, one
// context. CA, certificate and key are either embedded or in separate files. Programs read those
// files again when they change, but the kubeconfig itself only when they start.
type Kubeconfig struct {
	Cluster string // name of the cluster entry
	User    string // name of the user entry
	Server  string // URL
	CA      []byte // PEM
	Cert    []byte // PEM
	Key     []byte // PEM

	CAFile, CertFile, KeyFile string // instead of the fields above
}

// kubeconfigFile is the part of the file format that hactl uses.
type kubeconfigFile struct {
	APIVersion     string         `yaml:"apiVersion"`
	Kind           string         `yaml:"kind"`
	Clusters       []namedCluster `yaml:"clusters"`
	Users          []namedUser    `yaml:"users"`
	Contexts       []namedContext `yaml:"contexts"`
	CurrentContext string         `yaml:"current-context"`
}

type namedCluster struct {
	Name    string `yaml:"name"`
	Cluster struct {
		CA     string `yaml:"certificate-authority-data,omitempty"`
		CAFile string `yaml:"certificate-authority,omitempty"`
		Server string `yaml:"server"`
	} `yaml:"cluster"`
}

type namedUser struct {
	Name string `yaml:"name"`
	User struct {
		Cert     string `yaml:"client-certificate-data,omitempty"`
		Key      string `yaml:"client-key-data,omitempty"`
		CertFile string `yaml:"client-certificate,omitempty"`
		KeyFile  string `yaml:"client-key,omitempty"`
	} `yaml:"user"`
}

type namedContext struct {
	Name    string `yaml:"name"`
	Context struct {
		Cluster string `yaml:"cluster"`
		User    string `yaml:"user"`
	} `yaml:"context"`
}

// Marshal returns the file's content.
func (k Kubeconfig) Marshal() ([]byte, error) { return MarshalKubeconfigs(k) }

// MarshalKubeconfigs returns the content of one file with a context for each of several clusters.
// The first is the current one.
func MarshalKubeconfigs(all ...Kubeconfig) ([]byte, error) {
	b64 := base64.StdEncoding.EncodeToString
	f := kubeconfigFile{APIVersion: "v1", Kind: "Config"}
	for _, k := range all {
		var cluster namedCluster
		cluster.Name, cluster.Cluster.Server, cluster.Cluster.CA, cluster.Cluster.CAFile = k.Cluster, k.Server, b64(k.CA), k.CAFile
		f.Clusters = append(f.Clusters, cluster)
		if !slices.ContainsFunc(f.Users, func(u namedUser) bool { return u.Name == k.User }) {
			var user namedUser
			user.Name, user.User.Cert, user.User.Key, user.User.CertFile, user.User.KeyFile = k.User, b64(k.Cert), b64(k.Key), k.CertFile, k.KeyFile
			f.Users = append(f.Users, user)
		}
		var context namedContext
		context.Name, context.Context.Cluster, context.Context.User = k.User+"@"+k.Cluster, k.Cluster, k.User
		f.Contexts = append(f.Contexts, context)
	}
	f.CurrentContext = f.Contexts[0].Name
	var b bytes.Buffer
	enc := yaml.NewEncoder(&b)
	enc.SetIndent(2)
	if err := enc.Encode(f); err != nil {
		return nil, fmt.Errorf("marshal the kubeconfig: %w", err)
	}
	return b.Bytes(), enc.Close()
}

// ParseKubeconfig parses the current context of a kubeconfig with embedded certificates.
func ParseKubeconfig(data []byte) (Kubeconfig, error) {
	k, err := parseKubeconfig(data)
	refersToFiles := k.CAFile != "" || k.CertFile != "" || k.KeyFile != ""
	if err == nil && refersToFiles {
		return k, errors.New("kubeconfig: its current context has no CA, client certificate or key of its own")
	}
	return k, err
}

// ParseKubeconfigs parses all contexts of a kubeconfig that MarshalKubeconfigs has written.
func ParseKubeconfigs(data []byte) ([]Kubeconfig, error) {
	var f kubeconfigFile
	if err := yaml.Unmarshal(data, &f); err != nil {
		return nil, fmt.Errorf("kubeconfig: %w", err)
	}
	var all []Kubeconfig
	for _, c := range f.Contexts {
		f.CurrentContext = c.Name
		k, err := f.current()
		if err != nil {
			return nil, err
		}
		all = append(all, k)
	}
	return all, nil
}

// ReadKubeconfig reads the current context of the kubeconfig at path. It also reads the separate
// files, so that the result can be copied to another machine.
func ReadKubeconfig(path string) (Kubeconfig, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return Kubeconfig{}, err
	}
	k, err := parseKubeconfig(data)
	if err != nil {
		return k, fmt.Errorf("%s: %w", path, err)
	}
	for _, part := range []struct {
		file *string
		text *[]byte
	}{{&k.CAFile, &k.CA}, {&k.CertFile, &k.Cert}, {&k.KeyFile, &k.Key}} {
		if *part.file == "" {
			continue
		}
		file := *part.file
		if !filepath.IsAbs(file) {
			file = filepath.Join(filepath.Dir(path), file)
		}
		if *part.text, err = os.ReadFile(file); err != nil {
			return k, fmt.Errorf("%s: %w", path, err)
		}
		*part.file = ""
	}
	return k, nil
}

// HTTPClient returns a client for k's server, as k's user. k must not refer to files.
func (k Kubeconfig) HTTPClient() (*http.Client, error) {
	conf, err := k.TLS()
	if err != nil {
		return nil, err
	}
	return &http.Client{Transport: &http.Transport{TLSClientConfig: conf, ForceAttemptHTTP2: true}}, nil
}

// TLS returns the configuration for connections to k's server, as its user. k must not refer to
// files.
func (k Kubeconfig) TLS() (*tls.Config, error) {
	pair, err := tls.X509KeyPair(k.Cert, k.Key)
	if err != nil {
		return nil, fmt.Errorf("kubeconfig: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(k.CA) {
		return nil, errors.New("kubeconfig: it contains no CA")
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots, Certificates: []tls.Certificate{pair}}, nil
}

func parseKubeconfig(data []byte) (Kubeconfig, error) {
	var f kubeconfigFile
	if err := yaml.Unmarshal(data, &f); err != nil {
		return Kubeconfig{}, fmt.Errorf("kubeconfig: %w", err)
	}
	return f.current()
}

// current returns the current context.
func (f kubeconfigFile) current() (Kubeconfig, error) {
	var k Kubeconfig
	for _, c := range f.Contexts {
		if c.Name == f.CurrentContext {
			k.Cluster, k.User = c.Context.Cluster, c.Context.User
		}
	}
	var ca, cert, key string
	for _, c := range f.Clusters {
		if c.Name == k.Cluster {
			k.Server, ca, k.CAFile = c.Cluster.Server, c.Cluster.CA, c.Cluster.CAFile
		}
	}
	for _, u := range f.Users {
		if u.Name == k.User {
			cert, key, k.CertFile, k.KeyFile = u.User.Cert, u.User.Key, u.User.CertFile, u.User.KeyFile
		}
	}
	if k.Server == "" {
		return k, errors.New("kubeconfig: its current context has no server")
	}
	for _, part := range []struct {
		what, text string
		data       *[]byte
		file       *string
	}{{"CA", ca, &k.CA, &k.CAFile}, {"client certificate", cert, &k.Cert, &k.CertFile}, {"client key", key, &k.Key, &k.KeyFile}} {
		switch {
		case part.text != "": // embedded data take precedence over a file
			data, err := base64.StdEncoding.DecodeString(part.text)
			if err != nil {
				return k, fmt.Errorf("kubeconfig: %s: %w", part.what, err)
			}
			*part.data, *part.file = data, ""
		case *part.file == "":
			return k, fmt.Errorf("kubeconfig: its current context has no %s", part.what)
		}
	}
	return k, nil
}
