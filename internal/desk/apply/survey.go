package apply

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/kubeconfig"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/desk/roster"
	"github.com/hactl/hactl/internal/kube/drain"
	"github.com/hactl/hactl/internal/ops/facts"
	"github.com/hactl/hactl/internal/ops/upgrade/control"
	"github.com/hactl/hactl/internal/ops/worker"
)

// findings are the survey's result. Later phases only read them.
type findings struct {
	plan.Input
	copies map[string]checksums // what each machine has of Config.Files
	roster roster.Roster        // the nodes before the run
}

func newFindings(desired plan.Desired) *findings {
	return &findings{Input: plan.Input{Desired: desired, Machines: map[string]plan.Facts{}}, copies: map[string]checksums{}}
}

// hasCluster reports whether a machine of the file was a master before the run.
func (f *findings) hasCluster() bool { return f.Lead() != "" }

// survey asks the machines and the cluster what they are, and changes nothing.
type survey struct {
	*Config
	fleet *fleet

	found *findings   // its result
	lead  *leadMaster // chosen once the masters have answered
}

func (s *survey) masters(ctx context.Context) error {
	err := s.ask(ctx, s.fleet.masters)
	s.chooseLead()
	return err
}

// chooseLead takes the cluster's lead, or for a new cluster the first master that takes part.
func (s *survey) chooseLead() {
	name := s.found.Lead()
	first := slices.IndexFunc(s.Cluster.Masters, func(m config.Master) bool { return !m.Spare && !slices.Contains(s.Without, m.Name) })
	if name == "" && first >= 0 {
		name = s.Cluster.Masters[first].Name
	}
	*s.lead = leadMaster{machine: s.fleet.machines[name], name: name, cfg: s.Config}
}

// others surveys the workers, and with --prune the machines that the file no longer has.
func (s *survey) others(ctx context.Context) error {
	others := s.fleet.workers
	if s.Prune { // at an address that the file has, there is another machine now
		departed := slices.DeleteFunc(s.found.Departed(), func(old config.Machine) bool {
			return slices.ContainsFunc(s.Cluster.Machines(), func(m config.Machine) bool { return m.Address == old.Address })
		})
		others = slices.Concat(others, departed)
	}
	return s.ask(ctx, s.withoutRevoked(ctx, others))
}

// withoutRevoked leaves out the revoked workers, and records them as down: a login would give them sudo's password. The
// cluster may not answer, since the run may be what repairs it; a join asks again.
func (s *survey) withoutRevoked(ctx context.Context, machines []config.Machine) []config.Machine {
	if len(machines) == 0 || !s.found.Machines[s.found.Lead()].Running {
		return machines
	}
	s.fleet.add(machines)
	var err error
	if s.found.roster, err = s.lead.readRoster(ctx); err != nil {
		s.lead.say("warning: going on without knowing which workers were revoked: %v", err)
	}
	return slices.DeleteFunc(slices.Clone(machines), func(m config.Machine) bool {
		revoked := !m.Master && s.found.roster.Refuses(m.Name)
		if revoked {
			s.found.Machines[m.Name] = plan.Facts{Down: true, Revoked: true}
		}
		return revoked
	})
}

func (s *survey) ask(ctx context.Context, machines []config.Machine) error {
	s.fleet.add(machines)
	var mu sync.Mutex
	return each(s.Parallel, machines, func(m config.Machine) error {
		f, copies, err := s.fleet.machines[m.Name].survey(ctx, s.Cluster)
		f.Current = f.Current && s.Files.on(m.Master).match(copies)
		if errors.Is(err, remote.ErrUnreachable) {
			s.fleet.machines[m.Name].say("%v", err)
			f, err = plan.Facts{Down: true}, nil
		}
		mu.Lock()
		defer mu.Unlock()
		s.found.Machines[m.Name], s.found.copies[m.Name] = f, copies
		return fault(m.Name, err)
	})
}

// cluster asks the lead about the cluster's health, upgrade and volumes, unless a restore replaces the cluster.
func (s *survey) cluster(ctx context.Context) error {
	if !s.found.hasCluster() || s.Backup != nil {
		return nil
	}
	s.found.Claims = s.localClaims(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { s.found.Status = s.lead.status(ctx) })
	out, _ := s.lead.quiet().hactl(ctx, "", "upgrade", "status", "-o", "json") // etcd may be what is to be repaired
	wg.Wait()
	var upgrades control.Report
	if json.Unmarshal(out, &upgrades) == nil {
		s.found.Upgrade, s.found.AwaitsFinalize = upgrades.Upgrade, upgrades.AwaitsFinalize
	}
	return context.Cause(ctx)
}

// localClaims returns the Claims of the plan's input. The cluster may not answer: a removal can be what repairs the cluster.
func (s *survey) localClaims(ctx context.Context) map[string][]string {
	machines := s.found.LosingPods()
	if len(machines) == 0 {
		return nil
	}
	var volumes struct{ Items []drain.Volume }
	out, err := s.lead.output(ctx, s.lead.kubectlCommand("get", "persistentvolumes", "-o", "json")...)
	s.found.ClaimsUnknown = err != nil || json.Unmarshal(out, &volumes) != nil
	claims := map[string][]string{}
	for _, name := range machines {
		claims[name] = drain.ClaimsOn(volumes.Items, name)
	}
	return claims
}

// findRunningCluster looks for a running cluster before a cluster is created or restored. It asks those who are meant to reach the
// API, because a firewall keeps new machines away from the old machines.
func (s *survey) findRunningCluster(ctx context.Context) error {
	keepsCluster := s.Backup == nil && s.found.hasCluster()
	if s.Adopt != "" || keepsCluster {
		return nil
	}
	workers := slices.DeleteFunc(s.Cluster.Machines(), func(m config.Machine) bool {
		return s.Backup == nil || s.found.Machines[m.Name].Role != plan.Worker
	})
	var mu sync.Mutex
	see := func(server plan.LiveAPIServer) {
		mu.Lock()
		defer mu.Unlock()
		s.found.LiveAPIServers = append(s.found.LiveAPIServers, server)
	}
	_ = each(s.Parallel, workers, func(m config.Machine) error {
		if addresses, reaches := s.fleet.machines[m.Name].reachesAPI(ctx); reaches {
			see(plan.LiveAPIServer{Worker: m.Name, Addresses: addresses})
		}
		return nil
	})
	for i, path := range s.Kubeconfigs {
		// Once the file's masters run, the control-plane endpoint may be theirs.
		hosts, ca := kubeconfig.Reachable(ctx, path, !s.found.hasCluster())
		for _, host := range hosts {
			see(plan.LiveAPIServer{Kubeconfig: path, Replaced: i == 0, CA: ca, Addresses: []string{host}})
		}
	}
	return context.Cause(ctx)
}

// reachesAPI reports whether an API server answers a worker, and returns the masters that the worker knows.
func (m machine) reachesAPI(ctx context.Context) (addresses []string, reaches bool) {
	var s worker.Status
	out, _ := m.quiet().hactl(ctx, "", "status", "-o", "json") // the command fails unless all is healthy
	if json.Unmarshal(out, &s) != nil || !s.ReachesAPI() {
		return nil, false
	}
	var file struct{ Masters []struct{ Address string } }
	text, _ := m.output(ctx, "cat", layout.Layout{}.ConfigFile())
	_ = yaml.Unmarshal(text, &file) // without addresses, nothing explains the answer
	for _, master := range file.Masters {
		addresses = append(addresses, master.Address)
	}
	return addresses, true
}

// survey asks a machine what it is, and changes nothing. copies describes its NamedFiles.
// They are not among the Facts, which are shown: a password can be guessed from its checksum.
func (m machine) survey(ctx context.Context, c *config.Cluster) (f plan.Facts, copies checksums, err error) {
	out, err := m.call(ctx, nil, "survey", c.Kubernetes.BinDir)
	if err != nil {
		return f, nil, err
	}
	copies = checksums{}
	for line := range strings.Lines(string(out)) {
		if words := strings.Fields(line); len(words) == 3 && words[0] == "copy" {
			copies[copyOf(path.Clean("/"+words[2]))] = words[1]
		}
	}
	f, err = parseSurvey(out)
	return f, copies, err
}

// parseSurvey reads lines of KEY VALUE.
func parseSurvey(out []byte) (f plan.Facts, err error) {
	said := map[string]string{}
	for line := range bytes.Lines(out) {
		key, value, _ := strings.Cut(strings.TrimSpace(string(line)), " ")
		said[key] = cmp.Or(value, "-")
	}
	if said["end"] == "" {
		return f, exitcode.Errorf(exitcode.Failed, "its description of itself is incomplete")
	}
	own, err := ownFacts(said)
	if err != nil {
		return f, err
	}
	has := func(key string) bool { return said[key] != "" }
	f = plan.Facts{
		BootID: said["boot"], Arch: plan.Arch(said["arch"]), Format: said["format"], Systemd: has("systemd"), Installed: map[string]string{},
		Hactl: has("hactl"), Kubelet: has("kubelet"), OldKubelet: has("old-kubelet"),
		Imported: strings.Fields(said["imported"]), CA: decode(said["ca"]), Kubeadm: said["kubeadm"],

		Role: plan.Role(own.Role), Cluster: own.Cluster, Name: own.Name, Left: own.Left, Unfinished: own.Unfinished, Adopting: own.Adopting,
		Running: own.Running, Current: own.Current, Config: own.ParseConfig(), DropIns: own.DropIns, Emulated: own.Emulated,
		Tuning: own.Tuning, CannotTune: !own.Tunes,
	}
	f.Uncertified = has("node-certificate") && !lasts(decode(said["node-certificate"]))
	version := func(key string) string { return strings.TrimPrefix(said[key], "Kubernetes ") }
	f.Kubelets = plan.Kubelets{
		Own: version("own-kubelet"), Downloaded: version("downloaded-kubelet"), Packaged: version("packaged-kubelet"), OldHactl: has("old-hactl"),
	}
	if words := strings.Fields(said["containerd"]); len(words) > 2 && !own.OtherRuntime { // its name, its module, its version
		f.Runtime = "containerd://" + words[2]
	}
	kibibytes, _ := strconv.ParseInt(said["free"], 10, 64) // an unparsable value counts as no free space
	f.Free, f.Room = kibibytes<<10, own.Room
	for _, name := range []string{plan.Hactl, plan.Kube, plan.Node} {
		if v := said["package-"+name]; v != "" {
			f.Installed[name] = plan.Version(v)
		}
	}
	if v := path.Base(said["kubernetes"]); config.Supported(v) {
		f.Kubernetes = v
		f.Emulated = cmp.Or(f.Emulated, config.Kubernetes{Version: v, Emulation: config.Emulating(own.Emulation)}.Emulated())
	}
	return f, nil
}

// ownFacts returns what the machine's hactl has reported, or else what follows from the script's evidence.
func ownFacts(said map[string]string) (f facts.Facts, err error) {
	if said["facts"] == "" {
		f = facts.Of(evidence(said))
	} else if err := json.Unmarshal([]byte(said["facts"]), &f); err != nil {
		return f, exitcode.Errorf(exitcode.Failed, "read what hactl facts says: %w", err)
	}
	if f.Damaged != "" {
		return f, exitcode.Errorf(exitcode.Refused, "%s", f.Damaged).WithHint("hactl status there")
	}
	return f, nil
}

// evidence reads what survey.sh has found on a machine whose hactl is missing, or too old to report its facts.
func evidence(said map[string]string) facts.Evidence {
	has := func(key string) bool { return said[key] != "" }
	e := facts.Evidence{
		Records: map[string][]byte{}, Adopting: has("adopting"), Changed: has("changed"),
		Config: decode(said["config"]), DropIns: has("drop-ins"), Running: has("running"), Healthy: has("healthy"),
	}
	for _, name := range facts.Records {
		if has(name) {
			e.Records[name] = decode(said[name])
		}
	}
	var s worker.Status
	if json.Unmarshal(decode(said["balancer-is-ready"]), &s) == nil {
		e.BalancerReady, e.Reasons = true, s.Reasons
	}
	return e
}

// lasts reports whether text begins with a certificate that has not expired.
func lasts(text []byte) bool {
	block, _ := pem.Decode(text)
	if block == nil {
		return false
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	return err == nil && time.Now().Before(cert.NotAfter)
}

func decode(text string) []byte {
	data, _ := base64.StdEncoding.DecodeString(text) // what is not base64 is no valid file either
	return data
}
