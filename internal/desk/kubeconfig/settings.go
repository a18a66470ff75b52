package kubeconfig

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/pki"
)

// extension is the name of the settings in the file. Unlike a comment, it survives kubectl config.
const extension = "hactl"

// settings mark a file as hactl's, name its entries, and tell the forwarder where the masters are.
type settings struct {
	Cluster string   `json:"cluster"`
	User    string   `json:"user"`
	Masters []master `json:"masters"`
}

type master struct {
	Name    string   `json:"name"`
	Address string   `json:"address"`       // host:port of its balancer
	SSH     []string `json:"ssh,omitempty"` // arguments with which ssh logs in, if Address may be out of reach
}

func settingsOf(o Options, user string) settings {
	s := settings{Cluster: o.Cluster.Name, User: user}
	for _, machine := range o.Cluster.Machines() {
		if !machine.Master || machine.Address == "" {
			continue
		}
		m := master{Name: machine.Name, Address: o.Cluster.BalancerAddress(config.Master{Address: machine.Address})}
		if o.Path != "" && indirect(machine) {
			m.SSH = login(machine.SSH, o.ClusterFile)
		}
		s.Masters = append(s.Masters, m)
	}
	return s
}

// indirect reports whether ssh takes another way to m than its address, by cluster.yaml or by ~/.ssh/config.
func indirect(m config.Machine) bool {
	route := remote.RouteTo(context.Background(), m.SSH)
	return route.Jump != "" || m.SSH.Host != m.Address || !strings.EqualFold(route.Host, m.Address)
}

// login returns ssh's arguments for s, which are valid in any working directory.
func login(s config.SSH, clusterFile string) []string {
	if s.Key != "" && !filepath.IsAbs(s.Key) && !strings.HasPrefix(s.Key, "~") {
		if beside := filepath.Join(filepath.Dir(clusterFile), s.Key); isRegular(beside) {
			s.Key = beside
		}
		if abs, err := filepath.Abs(s.Key); err == nil {
			s.Key = abs
		}
	}
	return remote.SSHArgs(s)
}

// The names of the entries. A cluster and its context have the same name.
func (s settings) certificateUser() string { return s.User + "@" + s.Cluster }
func (s settings) pluginUser() string      { return s.certificateUser() + "-forwarder" }
func (s settings) viaSSH() string          { return s.Cluster + "-via-ssh" }
func (s settings) only(m master) string    { return s.Cluster + "-" + m.Name }

func (s settings) hasSSH() bool {
	return slices.ContainsFunc(s.Masters, func(m master) bool { return len(m.SSH) > 0 })
}

// credentials returns those that f has for s; what is missing is empty.
func (s settings) credentials(f *api.Config) (k pki.Kubeconfig) {
	if c := f.Clusters[s.Cluster]; c != nil {
		k.CA = c.CertificateAuthorityData
	}
	if u := f.AuthInfos[s.certificateUser()]; u != nil {
		k.Cert, k.Key = u.ClientCertificateData, u.ClientKeyData
	}
	return k
}

func parse(data []byte) (f *api.Config, s settings, err error) {
	if f, err = clientcmd.Load(data); err != nil {
		return nil, s, errors.New("it is not a kubeconfig") // the parser's message could quote the key
	}
	raw, ok := f.Extensions[extension].(*runtime.Unknown)
	if !ok {
		return nil, s, errors.New("hactl has not written it")
	}
	err = json.Unmarshal(raw.Raw, &s)
	return f, s, err
}

// load reads the file for the plugin and the forwarder.
func load(path string) (f *api.Config, s settings, err error) {
	data, err := os.ReadFile(path)
	if err == nil {
		if f, s, err = parse(data); err != nil {
			err = fmt.Errorf("%s: %w", path, err)
		}
	}
	if err != nil {
		return nil, s, exitcode.Errorf(exitcode.Failed, "read the kubeconfig that has the key: %w", err).
			WithHint("hactl apply writes it again; a copy on another machine needs one master's context: kubectl config get-contexts")
	}
	return f, s, nil
}
