package adopt

import (
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/adopt/plan"
	"github.com/hactl/hactl/internal/ops/bootstrap"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/local"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/units/systemd"
)

// Apply hands this master over to hactl in its turn, and returns when hactl runs all masters. cfg.File is the
// configuration from Plan.
func Apply(ctx context.Context, cfg converge.Config) (*Result, error) {
	return run(ctx, cfg, func(s *session) ([]steps.Step, error) {
		prepare := []steps.Step{
			{Name: stepCheck, Do: s.check},
			{Name: "backup", Do: s.backup},
			{Name: "install", Do: s.install},
			{Name: "bridge", Do: s.startBridge},
			{Name: "nodes", Do: s.tryNodes},
			{Name: "turn", Do: s.takeTurn},
		}
		turn := []steps.Step{
			{Name: "controllers", Do: s.stopControllers},
			{Name: "port", Do: s.takePort},
			{Name: "etcd", Do: s.takeEtcd},
			{Name: "start", Do: s.start},
		}
		clients := steps.Step{Name: "clients", Do: s.awaitClients}
		others := steps.Step{Name: "others", Do: s.awaitOthers}
		switch {
		case s.before == nil && exists(s.layout.Adopted()):
			return nil, nil
		case s.before == nil, s.before.Stage == untouched:
			return append(append(prepare, turn...), clients, others), nil
		case s.before.Stage == turning:
			return append(turn, clients, others), nil
		case s.before.Stage == adopted:
			return []steps.Step{clients, others}, nil
		case s.before.Stage == committed:
			return []steps.Step{others}, nil
		}
		return nil, exitcode.Errorf(exitcode.Refused, "an undo was interrupted on this machine").WithHint("hactl adopt undo")
	})
}

// check refuses unless the plan passes here and the configuration is the plan's. Then it records the machine.
func (s *session) check(ctx context.Context) (string, error) {
	if s.cfg.File == "" {
		s.cfg.File = s.layout.ConfigFile()
	}
	given, err := local.LoadConfig(s.cfg.File, s.layout)
	if err != nil {
		return "", err
	}
	if s.before != nil {
		s.before.Elections.Join(given)
		if text, err := config.Marshal(given); err != nil || string(text) != s.before.Config {
			return "", exitcode.Errorf(exitcode.Refused, "%s is not the configuration with which this adoption began", s.cfg.File).
				WithHint("use that one, or hactl adopt undo first")
		}
		return "continuing", nil
	}
	f, err := survey(ctx, s.layout)
	if err != nil {
		return "", err
	}
	p := judge(ctx, s.layout, f)
	if err := Refusal(p); err != nil {
		return "", err
	}
	if fields := plan.Deviations(p.Cluster, given); len(fields) > 0 {
		return "", exitcode.Errorf(exitcode.Refused, "%s is not the cluster that runs here: it differs in %s", s.cfg.File, strings.Join(fields, ", ")).
			WithHint("hactl adopt plan shows these settings; change them after hactl adopt commit")
	}
	p.Elections.Join(given)
	text, err := config.Marshal(given)
	if err != nil {
		return "", err
	}
	b := &before{Master: p.Master, Config: string(text), Etcd: p.Etcd, Disk: p.Disk, Elections: p.Elections}
	if err := errors.Join(s.use(b), b.capture(s.layout, f.Manifests)); err != nil {
		return "", err
	}
	b.Clients = s.answering(ctx, clientAddresses(s.layout, s.cluster, f, localAddresses()))
	if s.cfg.DryRun {
		return "this is " + p.Master + ", which can be adopted", nil
	}
	return "this is " + p.Master + "; its manifests and keys are saved in " + s.layout.AdoptionFile(), b.write(s.layout)
}

// Refusal returns the plan's refusals as an error; nil if it has none.
func Refusal(p plan.Plan) error {
	if len(p.Refusals) == 0 {
		return nil
	}
	var lines []string
	for _, r := range p.Refusals {
		lines = append(lines, fmt.Sprintf("%s (%s)", r.Problem, r.Fix))
	}
	return exitcode.Errorf(exitcode.Refused, "this cluster cannot be adopted as it is: %s", strings.Join(lines, "; ")).
		WithHint("fix that, then hactl adopt plan")
}

func (s *session) backup(ctx context.Context) (string, error) {
	admin, err := s.admin()
	if err != nil {
		return "", err
	}
	path := filepath.Join(s.dir(), "etcd.db")
	if _, err := admin.Save(ctx, path, nil); err != nil && !errors.Is(err, fs.ErrExist) { // the file only appears once the snapshot is verified
		return "", err
	}
	return "a verified snapshot of etcd is in " + path, nil
}

// noEncryption stores Secrets as kubeadm's API servers do. Commit adds a key.
const noEncryption = `apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
  - resources: [secrets]
    providers:
      - identity: {} # Secrets are not encrypted before hactl adopt commit
`

// install writes what hactl needs. Of the files that kubeadm's pods use, it only renews certificates. That must precede
// every turn: a master's balancer leads to all API servers, and kubeadm's certificates name only their own master.
func (s *session) install(ctx context.Context) (string, error) {
	if err := s.before.linkState(s.layout); err != nil {
		return "", err
	}
	// All masters need the same gossip key. Whoever has the key of etcd's CA can make a master's certificate anyway.
	block, _ := pem.Decode(s.before.Files[filepath.Join(s.layout.PKI(), "etcd", "ca.key")].Data)
	if block == nil {
		return "", errors.New("etcd/ca.key is not in PEM")
	}
	key, err := hkdf.Key(sha256.New, block.Bytes, nil, "hactl adopt: gossip", 32)
	if err != nil {
		return "", err
	}
	keys := map[string][]byte{
		filepath.Join(s.layout.PKI(), pki.GossipKeyFile): pki.GossipKeyOf(key),
		kube.EncryptionFile(s.layout):                    []byte(noEncryption),
	}
	for path, data := range keys {
		if exists(path) {
			continue
		}
		if err := atomicfile.MkdirWrite(path, data, 0o600, 0o700); err != nil {
			return "", err
		}
	}
	if err := writeElections(s.layout, s.cluster); err != nil {
		return "", err
	}
	if err := bootstrap.Install(ctx, s.inner()); err != nil {
		return "", err
	}
	if err := os.MkdirAll(s.layout.EtcdData(), 0o700); err != nil { // the balancer starts first, and its sandbox only hides what exists
		return "", err
	}
	return "hactl's files and units are installed", checkElections(s.layout, s.cluster)
}

func (s *session) takeTurn(ctx context.Context) (string, error) {
	admin, err := s.admin()
	if err != nil {
		return "", err
	}
	members, _ := admin.Members(ctx) // any order is safe
	if at := slices.IndexFunc(members, func(m etcdadmin.MemberStatus) bool { return m.Role == etcdadmin.Leader }); at >= 0 {
		s.leader = members[at].Name
	}
	if err := s.reach(ctx, prepared); err != nil {
		return "", err
	}
	return "it is this master's", s.enter(ctx, turning)
}

// stopControllers stops kubeadm's scheduler and controller manager. That comes first, since hactl replaces their
// kubeconfigs, and hactl's own scheduler and controller manager need their ports.
func (s *session) stopControllers(ctx context.Context) (string, error) {
	scheduler, manager := s.before.Pods[plan.Scheduler], s.before.Pods[plan.ControllerManager]
	if err := errors.Join(scheduler.withdraw(), manager.withdraw()); err != nil {
		return "", err
	}
	if err := s.until(ctx, func(context.Context) error { return errors.Join(scheduler.gone(), manager.gone()) }); err != nil {
		return "", err
	}
	return "kubeadm's scheduler and controller manager have stopped", s.converge(ctx, converge.Written)
}

// requestsTime is how long kubeadm's API server gets for its last requests. That server never ends its watches, whose
// clients would hear nothing more once the server's etcd member is gone.
const requestsTime = 5 * time.Second

// takePort lets the balancer listen as soon as kubeadm's API server no longer does.
func (s *session) takePort(ctx context.Context) (string, error) {
	pod, address := s.before.Pods[plan.APIServer], s.cluster.BalancerAddress(s.self)
	free := func(ctx context.Context) bool { return !listens(ctx, address) }
	vacate := func(ctx context.Context) error {
		if exists(pod.File) {
			if err := s.awaitReady(ctx, s.cluster.APIServerAddress(s.self), master.APIServer); err != nil {
				return err
			}
		}
		if err := pod.withdraw(); err != nil || s.active(ctx, converge.Socket) {
			return err
		}
		return s.awaitPort(ctx, "the kubelet has yet to stop kube-apiserver", free)
	}
	// A start that fails is tried again, because nobody answers at the port meanwhile.
	err := steps.Wait{Every: pause, Passing: steps.Uncoded, Say: s.SayWaiting, Ended: timedOut}.Retry(ctx, func(ctx context.Context) error {
		return s.converge(ctx, converge.Started(vacate, converge.Socket, systemd.FileName(master.Balancer)))
	})
	if err != nil {
		return "", err
	}
	end := time.Now().Add(requestsTime)
	return "hactl's balancer serves at " + address, s.until(ctx, func(context.Context) error {
		if pid := pod.pid(); pid != 0 && time.Now().After(end) {
			_ = syscall.Kill(pid, syscall.SIGKILL) // pod.gone reports a process that survives
		}
		return pod.gone()
	})
}

// takeEtcd runs the same member, with the same data, in hactl.
func (s *session) takeEtcd(ctx context.Context) (string, error) {
	if err := s.converge(ctx, converge.Started(s.vacateMember, systemd.FileName(master.Etcd))); err != nil {
		if ctx.Err() == nil && steps.Uncoded(err) { // errors with a code have their own hints
			err = exitcode.Errorf(exitcode.Failed, "%w", err).WithHint("journalctl -u %s; hactl adopt undo starts kubeadm's member again", master.Etcd)
		}
		return "", err
	}
	return "hactl runs the member, whose data is now in " + s.layout.EtcdData(), s.awaitMembers(ctx, "")
}

// vacateMember stops kubeadm's member once all others are healthy, and moves its data to hactl's directory.
func (s *session) vacateMember(ctx context.Context) error {
	pod := s.before.Pods[plan.Etcd]
	if exists(pod.File) {
		if err := s.awaitMembers(ctx, s.self.Name); err != nil {
			return err
		}
	}
	if err := pod.withdraw(); err != nil {
		return err
	}
	if err := s.until(ctx, func(context.Context) error { return pod.gone() }); err != nil {
		return err
	}
	if err := moveMember(s.layout.Under(pod.Data), s.layout.EtcdData()); err != nil {
		return exitcode.Errorf(exitcode.Failed, "%w", err).WithHint("hactl adopt undo starts kubeadm's member again")
	}
	return putBarrier(s.layout.Under(pod.Data))
}

// start replaces the bridge by the master's own API server, and starts all else.
func (s *session) start(ctx context.Context) (string, error) {
	for _, m := range s.cluster.OtherMasters(s.self.Name) {
		if err := s.awaitReady(ctx, s.cluster.APIServerAddress(m)); err != nil {
			return "", err
		}
	}
	// The bridge is removed within a goal, so that a full disk or another command's lock shows while the bridge still serves.
	vacate := func(ctx context.Context) error { return s.remove(ctx, systemd.FileName(bridgeUnit)) }
	if err := s.converge(ctx, converge.Started(vacate)); err != nil {
		return "", err
	}
	if err := s.bootstrap(ctx); err != nil {
		return "", err
	}
	if err := s.copyKeys(); err != nil {
		return "", err
	}
	return "hactl runs this master", s.note(adopted)
}

// awaitOthers ends by leading pods to the API servers' new port. Otherwise that would happen at some later
// restart, and a firewall in the way would only show when there is no way back.
func (s *session) awaitOthers(ctx context.Context) (string, error) {
	if err := s.reach(ctx, adopted); err != nil {
		return "", err
	}
	if err := s.routePodsTo(ctx, s.cluster.APIServer.Port); err != nil {
		return "", err
	}
	_, err := s.awaitClients(ctx) // until the last turn, a balancer in front could hide behind kubeadm's masters
	return "hactl runs all masters", err
}

// converge brings this master to a goal, with the installed configuration.
func (s *session) converge(ctx context.Context, goal converge.Goal) error {
	cfg := s.inner()
	cfg.File = ""
	return converge.RunAny(ctx, cfg, goal)
}

// bootstrap makes the units run as the installed configuration says.
func (s *session) bootstrap(ctx context.Context) error {
	s.cfg.File = ""
	_, err := bootstrap.Run(ctx, s.inner())
	return err
}
