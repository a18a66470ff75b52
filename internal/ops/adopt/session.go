package adopt

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/mounts"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh/rendezvous"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/ops/unitwatch"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
)

const (
	pause       = 300 * time.Millisecond // between two attempts
	attemptTime = 5 * time.Second
)

// timedOut ends every wait that has run out of time.
var timedOut = steps.TimedOut("timed out", "run the same command again to continue")

// stepCheck is the only step that a dry run takes.
const stepCheck = "check"

// Result is the result of a command. Its JSON is a contract (docs/adopt.md).
type Result struct {
	Master string         `json:"master"`
	DryRun bool           `json:"dryRun,omitempty"`
	Steps  []steps.Result `json:"steps"`
}

// session is one command on one master.
type session struct {
	*steps.Runner
	cfg     converge.Config
	layout  layout.Layout
	before  *before // nil: no adoption is under way here
	cluster *config.Cluster
	self    config.Master
	leader  string // the master whose member led etcd before the turns; empty: unknown
}

// run runs the steps that choose returns, while no other adoption command runs on this machine.
func run(ctx context.Context, cfg converge.Config, choose func(*session) ([]steps.Step, error)) (*Result, error) {
	s := &session{Runner: steps.NewRunner(cfg.Progress, cfg.Journaled), cfg: cfg, layout: cfg.Layout}
	s.cfg.Checks, s.cfg.Node, s.cfg.AllowEven, s.cfg.Journaled = nil, nil, true, nil // the plan has checked, and the kubelet stays kubeadm's
	if err := os.MkdirAll(s.layout.Run(), 0o755); err != nil {
		return nil, pki.WithHint(err)
	}
	unlock, err := steps.Lock(s.layout.Run())
	if errors.Is(err, steps.ErrLocked) {
		return nil, exitcode.Errorf(exitcode.Refused, "another hactl adopt runs on this machine").WithHint("wait for it, or end it: it can be run again")
	}
	if err != nil {
		return nil, pki.WithHint(err)
	}
	defer unlock()
	b, err := readBefore(s.layout)
	if err == nil && b != nil {
		err = s.use(b)
	}
	if err != nil {
		return nil, err
	}
	all, err := choose(s)
	if err != nil {
		return nil, err
	}
	for i, step := range all {
		if cfg.DryRun && step.Name != stepCheck {
			all[i].Do = func(context.Context) (string, error) { return "would follow", nil }
		}
	}
	done, err := s.Run(ctx, all...)
	return &Result{s.self.Name, cfg.DryRun, append([]steps.Result{}, done...)}, err
}

func (s *session) use(b *before) (err error) {
	if s.cluster, err = config.Parse(s.layout.AdoptionFile(), []byte(b.Config)); err != nil {
		return err
	}
	s.before = b
	s.self, _ = s.cluster.MasterByName(b.Master)
	return nil
}

func (s *session) isOnlyMaster() bool { return len(s.cluster.Masters) == 1 }

// until calls try until try returns nil or a refusal, and prints the reasons to wait.
func (s *session) until(ctx context.Context, try func(context.Context) error) error {
	return steps.Wait{
		Every: pause, Limit: attemptTime, Passing: func(err error) bool { return exitcode.Of(err) != exitcode.Refused && unitwatch.Passing(err) },
		Say: s.SayWaiting, Ended: timedOut,
	}.Retry(ctx, try)
}

// awaitPort is the wait for a port that changes hands, during which nobody answers there.
func (s *session) awaitPort(ctx context.Context, why string, done func(context.Context) bool) error {
	return s.until(ctx, func(ctx context.Context) error {
		if !(steps.Wait{Every: 20 * time.Millisecond}).For(ctx, done) {
			return errors.New(why)
		}
		return nil
	})
}

// reach waits until the record lets this master be at a stage, and go on from there.
func (s *session) reach(ctx context.Context, to stage) error {
	if s.isOnlyMaster() { // a single master needs nobody's consent, and must get by while its member is down
		return nil
	}
	client, err := connect.Etcd(s.layout, s.cluster.EtcdClientURLs()...)
	if err != nil {
		return err
	}
	defer client.Close()
	return s.until(ctx, func(ctx context.Context) error { return s.advance(ctx, client, to) })
}

// advance changes the record in one transaction, and returns the reason to wait as an error.
func (s *session) advance(ctx context.Context, client *clientv3.Client, to stage) error {
	hash := rendezvous.HashConfig([]byte(s.before.Config))
	var wait string
	_, err := concurrency.NewSTM(client, func(tx concurrency.STM) (err error) {
		r := record{Config: hash, Masters: order(s.cluster.Masters, s.leader), Stages: map[string]stage{}}
		old := tx.Get(layout.KeyAdoption)
		if old != "" {
			if err := json.Unmarshal([]byte(old), &r); err != nil {
				return exitcode.Errorf(exitcode.Refused, "%s in etcd: %w", layout.KeyAdoption, err)
			}
		}
		if wait, err = r.advance(s.self.Name, hash, to); err != nil {
			return err
		}
		if to == turning {
			s.before.Last = r.Masters[len(r.Masters)-1] == s.self.Name
		}
		text, err := json.Marshal(r)
		if r.over() {
			tx.Del(layout.KeyAdoption)
		} else if string(text) != old {
			tx.Put(layout.KeyAdoption, string(text))
		}
		return err
	}, concurrency.WithAbortContext(ctx))
	if err == nil && wait != "" {
		return errors.New(wait)
	}
	return err
}

// enter is reach, and then notes the stage on this machine.
func (s *session) enter(ctx context.Context, to stage) error {
	if err := s.reach(ctx, to); err != nil {
		return err
	}
	return s.note(to)
}

func (s *session) note(to stage) error {
	s.before.Stage = to
	return s.before.write(s.layout)
}

// inner returns the configuration for bootstrap's steps, whose lines have their own clock and are indented.
func (s *session) inner() converge.Config {
	cfg := s.cfg
	cfg.Name, cfg.Progress = s.self.Name, indented{cmp.Or(cfg.Progress, io.Discard)}
	return cfg
}

// indented gets whole lines.
type indented struct{ to io.Writer }

func (w indented) Write(line []byte) (int, error) {
	_, err := fmt.Fprintf(w.to, "         %s", line)
	return len(line), err
}

// dir has what this machine keeps during the adoption.
func (s *session) dir() string { return filepath.Dir(s.layout.AdoptionFile()) }

// finish ends the adoption on this machine, and keeps its directory under another name.
func (s *session) finish(kept string) error {
	if err := mounts.Remove(kept); err != nil {
		return err
	}
	if err := os.Rename(s.dir(), kept); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(kept))
}

func (s *session) admin() (*etcdadmin.Admin, error) {
	conf, err := master.EtcdTLS(s.layout)
	return etcdadmin.New(etcdadmin.Config{Endpoints: s.cluster.EtcdClientURLs(), TLS: conf}), err
}

// awaitMembers waits until the members of all masters are healthy voters, but for the master that except names.
func (s *session) awaitMembers(ctx context.Context, except string) error {
	admin, err := s.admin()
	if noneToAwait := s.isOnlyMaster() && except != ""; err != nil || noneToAwait {
		return err
	}
	watch := unitwatch.New(s.cfg.Host, s.Say)
	return s.until(ctx, func(ctx context.Context) error {
		if except == "" { // else this member is about to be replaced
			if err := watch.Check(ctx, master.Etcd); err != nil {
				return err
			}
		}
		members, err := admin.Members(ctx)
		if err != nil {
			return err
		}
		return unhealthy(s.cluster.Masters, members, except)
	})
}

func unhealthy(masters []config.Master, members []etcdadmin.MemberStatus, except string) error {
	for _, m := range masters {
		if m.Name != except && !slices.ContainsFunc(members, func(e etcdadmin.MemberStatus) bool {
			return e.Name == m.Name && e.Reachable && e.LeaderID != "" && e.Role != etcdadmin.Learner
		}) {
			return fmt.Errorf("the etcd member of %s is not a healthy voter", m.Name)
		}
	}
	return nil
}

// awaitReady waits until an API server is ready at host:port. It watches the named units, which serve there.
func (s *session) awaitReady(ctx context.Context, address string, names ...string) error {
	watch := unitwatch.New(s.cfg.Host, s.Say)
	return s.until(ctx, func(ctx context.Context) error {
		if err := watch.Check(ctx, names...); err != nil {
			return err
		}
		return ready(ctx, s.layout, address)
	})
}

// ready asks over a new connection whether one of this cluster's API servers is ready at host:port.
func ready(ctx context.Context, l layout.Layout, address string) error {
	k, err := pki.ReadKubeconfig(l.Kubeconfig("admin"))
	if err != nil {
		return err
	}
	name, _, _ := net.SplitHostPort(address)
	if name == "localhost" || net.ParseIP(name) != nil {
		name = "kubernetes" // every API server's certificate has this name; kubeadm's lack the loopback addresses
	}
	api, err := apiclient.New(apiclient.Config{Server: "https://" + address, ServerName: name, CA: k.CA, Cert: k.Cert, Key: k.Key})
	if err != nil {
		return err
	}
	defer api.Close()
	if api.Do(ctx, http.MethodGet, "/readyz", nil, nil) != nil { // the reason varies too much to be printed each time
		return fmt.Errorf("the API is not ready at %s", address)
	}
	return nil
}

// bridgeUnit is an API server that serves at hactl's port while a master has no other API server there. The bridge uses the
// other masters' members, so it does not notice when its own master's member is exchanged.
const bridgeUnit = "hactl-adopt-apiserver"

// startBridge returns when the bridge is ready.
func (s *session) startBridge(ctx context.Context) (string, error) {
	c := *s.cluster
	c.APIServer.ExtraArgs = map[string]string{"etcd-servers": s.self.EtcdClientURL()}
	if !s.isOnlyMaster() {
		others := slices.DeleteFunc(c.EtcdClientURLs(), func(url string) bool { return url == s.self.EtcdClientURL() })
		c.APIServer.ExtraArgs["etcd-servers"] = strings.Join(others, ",")
		// The kubernetes Service has one port for all masters, and other masters may not listen at the bridge's port yet.
		c.APIServer.ExtraArgs["endpoint-reconciler-type"] = "none"
	}
	if c.FrontDoor.AllAddresses {
		c.APIServer.ExtraArgs["bind-address"] = "0.0.0.0" // both families; see diversions
	}
	maps.Copy(c.APIServer.ExtraArgs, s.cluster.APIServer.ExtraArgs)
	p, err := converge.Plan(&c, s.self.Name, s.layout, master.Binaries{Hactl: s.cfg.Hactl, Podmaster: s.cfg.Podmaster, KubeBin: c.Kubernetes.BinDir})
	if err != nil {
		return "", err
	}
	bridge := p.Services[slices.IndexFunc(p.Services, func(u units.Service) bool { return u.Name == master.APIServer })]
	bridge.After, bridge.Description = nil, "Kubernetes API server, during hactl adopt"
	files, err := s.cfg.Host.Render(ctx, units.Plan{Layout: s.layout, Services: []units.Service{bridge}}) // with an API server's sandbox
	if err != nil {
		return "", err
	}
	name := systemd.FileName(bridgeUnit)
	if err := s.cfg.Host.Install(ctx, map[string][]byte{name: files[0].Text}); err != nil {
		return "", err
	}
	if err := s.cfg.Host.Enable(ctx, name); err != nil {
		return "", err
	}
	if err := s.cfg.Host.Start(ctx, name); err != nil {
		return "", exitcode.Errorf(exitcode.Failed, "%w", err).WithHint("journalctl -u %s", bridgeUnit)
	}
	return "an API server is ready at " + c.APIServerAddress(s.self), s.awaitReady(ctx, c.APIServerAddress(s.self), name)
}

// remove stops and removes the units among names that are installed.
func (s *session) remove(ctx context.Context, names ...string) error {
	installed, err := s.cfg.Host.Rendered()
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !slices.Contains(installed, name) })
	if err != nil || len(names) == 0 {
		return err
	}
	if err := units.StopInstalled(ctx, s.cfg.Host, names...); err != nil {
		return err
	}
	return s.cfg.Host.Remove(ctx, names...)
}

// active reports whether a unit has started.
func (s *session) active(ctx context.Context, unit string) bool {
	state, err := s.cfg.Host.State(ctx, unit)
	return err == nil && state.Active == units.Active
}
