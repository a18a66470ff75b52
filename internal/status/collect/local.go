package collect

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/child"
)

// errNotRunning is the reason if a part of this machine does not run.
var errNotRunning = errors.New("not running")

// Local reads a master's state from its own sockets and files, without its agent.
type Local struct {
	Layout layout.Layout
	// Manager supervises the processes; nil: hactl's own supervisor, at the layout's socket.
	Manager units.Manager
}

// Sources returns the sources for a Node.
func (l Local) Sources() Sources {
	data, why := etcddata.InspectData(l.Layout.State(), l.Layout.EtcdData())
	return Sources{Outside: ReadOutside(l.Layout).Why, OwnEtcd: &status.OwnEtcd{Data: string(data), Why: why},
		Processes: l.Processes, Balancer: l.Balancer, Certificates: l.Certificates}
}

// Processes lists the supervisor's units.
func (l Local) Processes(ctx context.Context) ([]status.Process, error) {
	m := l.Manager
	if m == nil {
		m = child.NewClient(l.Layout.SupervisorSocket())
	}
	return Processes(m)(ctx)
}

// Balancer asks the balancer through its admin socket.
func (l Local) Balancer(ctx context.Context) (*status.LocalLB, error) {
	s, err := lb.NewClient(l.Layout.LBAdminSocket()).Status(ctx)
	if errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, fs.ErrNotExist) {
		return nil, errNotRunning
	}
	if err != nil {
		return nil, err
	}
	out := &status.LocalLB{Backends: []status.Backend{}, Connections: int(s.Counts.Open)}
	for _, b := range s.Backends {
		k := status.Backend{Name: b.Name, Address: b.Address, State: b.State.String(), Connections: int(b.Connections)}
		switch {
		case b.Removed:
			k.State = status.BackendRemoved
		case b.Drained:
			k.State = status.BackendDrained
		case b.Foreign:
			k.State = "foreign"
		case b.Distrusted:
			k.State = "distrusted"
		}
		if k.State != status.BackendReady {
			k.Why = b.Why
		}
		out.Backends = append(out.Backends, k)
	}
	return out, nil
}

// Certificates reads the master's certificate files, including CAs, and the client certificates
// in its kubeconfigs.
func (l Local) Certificates(context.Context) ([]status.Certificate, error) {
	store, err := pki.New(pki.Config{Dir: l.Layout.PKI()})
	if err != nil {
		return nil, err
	}
	certs, err := store.Certs(pki.Kubeconfigs(l.Layout.Kubernetes())...)
	if err != nil {
		return nil, err
	}
	if len(certs) == 0 {
		return nil, fmt.Errorf("no certificate in %s", l.Layout.PKI())
	}
	all := make([]status.Certificate, len(certs))
	for i, c := range certs {
		all[i] = status.Certificate{
			File: l.short(c.File), Subject: commonName(c.Subject), NotBefore: c.NotBefore, NotAfter: c.NotAfter, Error: oneLine(c.Problem),
		}
	}
	return all, nil
}

// short returns a file's path relative to the directory of certificates or kubeconfigs.
func (l Local) short(file string) string {
	for _, dir := range []string{l.Layout.PKI(), l.Layout.Kubernetes()} {
		if rel, err := filepath.Rel(dir, file); err == nil && !strings.HasPrefix(rel, "..") {
			return rel
		}
	}
	return file
}

// commonName returns the CN of a subject such as "CN=m1,O=hactl:masters".
func commonName(subject string) string {
	for part := range strings.SplitSeq(subject, ",") {
		if cn, ok := strings.CutPrefix(strings.TrimSpace(part), "CN="); ok {
			return cn
		}
	}
	return subject
}

// Locals determines which master this machine is, from the agent's certificate, and returns its
// layout by its name. It is empty on a machine that is not a master.
func Locals(c *config.Cluster, l layout.Layout) map[string]layout.Layout {
	name, err := nameIn(filepath.Join(l.PKI(), "hactl", "agent.crt"))
	if err != nil {
		if name, err = os.Hostname(); err != nil {
			return nil
		}
		if _, err := os.Stat(l.State()); errors.Is(err, fs.ErrNotExist) {
			return nil // there is a configuration, but nothing of a master
		}
	}
	if _, ok := c.MasterByName(name); ok {
		return map[string]layout.Layout{name: l}
	}
	return nil
}

// nameIn returns the common name in a certificate file.
func nameIn(file string) (string, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	block, _ := pem.Decode(data)
	if block == nil {
		return "", fmt.Errorf("%s: not PEM", file)
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return "", err
	}
	return cert.Subject.CommonName, nil
}

// Outside is the record of a machine that is not a member of its cluster.
type Outside struct {
	Why     string   `json:"why"`               // empty: it is a member
	Stopped []string `json:"stopped,omitempty"` // the units that were stopped for that reason
}

// OutsideFile is the path of the record.
func OutsideFile(l layout.Layout) string { return filepath.Join(l.State(), layout.OutsideName) }

// ReadOutside returns the record. A machine without one is a member, or does not know.
func ReadOutside(l layout.Layout) Outside {
	o, _ := jsonfile.Read[Outside](OutsideFile(l)) // treat a damaged record as missing: the agent will write it again
	return o
}
