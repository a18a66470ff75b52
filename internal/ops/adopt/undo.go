package adopt

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/base/mounts"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/adopt/plan"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/ops/steps"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
)

// Undo gives this master back to kubeadm in its turn, from wherever Apply has come to, and returns when kubeadm
// runs all masters.
func Undo(ctx context.Context, cfg converge.Config) (*Result, error) {
	return run(ctx, cfg, func(s *session) ([]steps.Step, error) {
		begin := steps.Step{Name: "turn", Do: s.takeUndoTurn}
		turn := []steps.Step{
			{Name: "downgrade", Do: s.downgrade},
			{Name: "stop", Do: s.stop},
			{Name: "etcd", Do: s.returnEtcd},
			{Name: "port", Do: s.returnPort},
			{Name: "controllers", Do: s.returnControllers},
		}
		end := []steps.Step{
			{Name: "others", Do: func(ctx context.Context) (string, error) { return "kubeadm runs all masters", s.reach(ctx, returned) }},
			{Name: "clean", Do: s.clean},
		}
		switch {
		case s.before == nil && exists(s.layout.Adopted()), s.before != nil && s.before.Stage == committed:
			return nil, errCommitted()
		case s.before == nil:
			return nil, nil
		case s.before.Stage == untouched:
			return append([]steps.Step{begin}, end...), nil
		case s.before.Stage == returning:
			return slices.Concat(turn, end), nil
		case s.before.Stage == returned:
			return end, nil
		}
		return slices.Concat([]steps.Step{begin}, turn, end), nil
	})
}

// takeUndoTurn refuses if kubeadm's manifests no longer fit the cluster, and otherwise waits for the turn.
func (s *session) takeUndoTurn(ctx context.Context) (string, error) {
	if s.before.Stage == untouched {
		if err := s.reach(ctx, returning); err != nil {
			return "", err
		}
		return "kubeadm's pods never stopped here", s.note(returned)
	}
	now, err := config.Load(s.layout)
	if err != nil {
		return "", err
	}
	if changed := append(plan.Deviations(s.cluster, now), s.before.undoBlockers(s.layout)...); len(changed) > 0 {
		return "", exitcode.Errorf(exitcode.Refused, "kubeadm's manifests no longer fit the cluster, which has changed in %s", strings.Join(changed, ", ")).
			WithHint("change that back on all masters, with hactl bootstrap; or keep it: hactl adopt commit")
	}
	if expired := s.before.expiring(time.Now()); len(expired) > 0 {
		return "", exitcode.Errorf(exitcode.Refused, "kubeadm's certificates have expired meanwhile: %s", strings.Join(expired, ", ")).
			WithHint("hactl adopt commit")
	}
	// An undo that has begun rules out the commit, and can only end with all masters.
	if err := s.before.checkRoom(); err != nil {
		return "", err
	}
	if err := s.awaitMembers(ctx, s.self.Name); err != nil {
		return "", err
	}
	if _, err := s.prepareDowngrade(ctx); err != nil {
		return "", err
	}
	return "it is this master's", s.enter(ctx, returning)
}

// stop leaves only the member, the balancer and the bridge.
func (s *session) stop(ctx context.Context) (string, error) {
	if err := s.before.checkRoom(); err != nil { // again, since the turn may have come much later
		return "", err
	}
	names, err := s.cfg.Host.Rendered()
	if err != nil {
		return "", err
	}
	names = slices.DeleteFunc(names, func(name string) bool { return name == systemd.FileName(bridgeUnit) })
	if err := s.cfg.Host.Disable(ctx, names...); err != nil {
		return "", err
	}
	podmasters := slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, master.Podmaster) })
	// The agent goes first, since its watchdog would start the others again.
	if err := units.StopInstalled(ctx, s.cfg.Host, slices.Concat([]string{master.Agent}, podmasters, []string{master.APIServer})...); err != nil {
		return "", err
	}
	if !s.active(ctx, systemd.FileName(master.Etcd)) { // the bridge needs a quorum, which may need this member
		return "", nil
	}
	return s.startUndoBridge(ctx)
}

// startUndoBridge starts the bridge, since hactl's other API servers still send pods to its port.
func (s *session) startUndoBridge(ctx context.Context) (string, error) {
	if s.isOnlyMaster() {
		return "", nil
	}
	return s.startBridge(ctx)
}

func (s *session) returnEtcd(ctx context.Context) (string, error) {
	pod, unit := s.before.Pods[plan.Etcd], systemd.FileName(master.Etcd)
	if s.active(ctx, unit) {
		if err := s.awaitMembers(ctx, s.self.Name); err != nil {
			return "", err
		}
	}
	if err := units.StopInstalled(ctx, s.cfg.Host, unit); err != nil {
		return "", err
	}
	s.giveBack(ctx)
	if err := moveMember(s.layout.EtcdData(), s.layout.Under(pod.Data)); err != nil {
		return "", err
	}
	// The API server's certificate must name all masters as long as any balancer runs.
	serving := filepath.Join(s.layout.PKI(), "apiserver.")
	files := slices.DeleteFunc(keyFiles(s.layout), func(path string) bool { return strings.HasPrefix(path, serving) })
	if err := s.before.restore(append(files, pod.File)...); err != nil {
		return "", err
	}
	if err := s.awaitMembers(ctx, ""); err != nil {
		return "", err
	}
	if err := s.endDowngrade(ctx); err != nil {
		return "", err
	}
	return "kubeadm's pod runs the member", s.moveLeader(ctx)
}

// giveBack takes etcd's data and the audit logs from the users of hactl's units, whose IDs systemd will give to
// other services. A failure must not keep the member down: kubeadm's usual pods can open anybody's files.
func (s *session) giveBack(ctx context.Context) {
	paths := []string{s.layout.EtcdData(), s.layout.Logs()}
	if log := s.cluster.APIServer.ExtraArgs["audit-log-path"]; filepath.IsAbs(log) {
		paths = append(paths, log, strings.TrimSuffix(log, filepath.Ext(log))+"-20*") // a rotated log has its date there
	}
	if err := systemd.GiveBack(ctx, paths...); err != nil {
		s.Say("root may not own everything in %s: %v", strings.Join(paths, ", "), err)
	}
}

// moveLeader makes the first member that has returned the leader, while all writes still go to hactl's members.
// Then the leader need not change again; see order.
func (s *session) moveLeader(ctx context.Context) error {
	admin, err := s.admin()
	if err != nil || !s.before.Last {
		return err
	}
	if _, err := admin.MoveLeader(ctx, s.self.Name); err != nil {
		s.Say("etcd's leader will change later, which may delay some writes: %v", err)
	}
	return nil
}

func (s *session) returnPort(ctx context.Context) (string, error) {
	if _, err := s.startUndoBridge(ctx); err != nil { // unless stop has started the bridge
		return "", err
	}
	diverted := s.diversions(localAddresses())
	if err := divert(diverted); err != nil {
		s.Say("requests to this master may fail while its API server starts: %v", err)
	}
	if err := units.StopInstalled(ctx, s.cfg.Host, converge.Socket, master.Balancer); err != nil {
		return "", err
	}
	if err := s.before.restore(s.before.Pods[plan.APIServer].File); err != nil {
		return "", err
	}
	if err := s.awaitKubeadmsServer(ctx, diverted); err != nil {
		return "", err
	}
	return "kubeadm's API server serves at " + s.cluster.BalancerAddress(s.self), divert(nil)
}

// returnControllers keeps the turn until kubeadm's scheduler and controller manager work, so that the next master does not
// stop the last pair that works.
func (s *session) returnControllers(ctx context.Context) (string, error) {
	if err := s.before.restore(s.before.Pods[plan.Scheduler].File, s.before.Pods[plan.ControllerManager].File); err != nil {
		return "", err
	}
	err := s.until(ctx, func(ctx context.Context) error {
		return errors.Join(healthy(ctx, kube.SchedulerHealth(s.self).Live), healthy(ctx, kube.ControllerManagerHealth(s.self).Live))
	})
	if err != nil {
		return "", err
	}
	return "kubeadm's scheduler and controller manager run", s.note(returned)
}

func healthy(ctx context.Context, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	client := health.NewClient(&tls.Config{InsecureSkipVerify: true}) //nolint:gosec // self-signed, on the loopback address; nothing is sent
	defer client.CloseIdleConnections()
	if resp, err := client.Do(req); err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK {
		return nil
	}
	return fmt.Errorf("kubeadm's pod is not healthy at %s", url)
}

// clean removes what Apply has added, now that no agent and no balancer is left on any master.
func (s *session) clean(ctx context.Context) (string, error) {
	if exists(filepath.Join(s.layout.EtcdData(), "member")) {
		return "", exitcode.Errorf(exitcode.Refused, "%s has etcd's data, although kubeadm runs this master", s.layout.EtcdData()).WithHint("move it elsewhere")
	}
	if err := s.before.restore(keyFiles(s.layout)...); err != nil {
		return "", err
	}
	if err := s.routePodsTo(ctx, s.cluster.FrontDoor.Port); err != nil { // before the bridge goes
		return "", err
	}
	if api, err := kube.API(s.layout.Kubeconfig("admin")); err == nil {
		_ = s.deleteProbes(ctx, api) // the pods of an apply that was killed; they have stopped, or soon will
		api.Close()
	}
	names, err := s.cfg.Host.Rendered()
	if err != nil {
		return "", err
	}
	if err := errors.Join(s.remove(ctx, names...), undivert(), converge.LeaveHardwareWatchdog(ctx, s.cfg.Host), s.keepRecoveryKeys()); err != nil {
		return "", err
	}
	s.giveBack(ctx)                 // the bridge has written until now
	now, _ := config.Load(s.layout) // nil if it cannot be read
	if err := s.before.removeAdded(s.layout, slices.Concat(converge.BackupDirs(s.layout, s.cluster), converge.BackupDirs(s.layout, now))...); err != nil {
		return "", err
	}
	if err := s.reach(ctx, clean); err != nil {
		return "", err
	}
	kept := s.layout.AdoptionUndone()
	return "hactl's units and keys are removed; the snapshot from before, and the key of hactl's backups, are in " + kept, s.finish(kept)
}

// removeAdded removes what hactl has written, or puts back what was there. It spares mounts, the directories in
// keep, and that of kubeadm's etcd, wherever they are.
func (b *before) removeAdded(l layout.Layout, keep ...string) error {
	paths := added(l)
	if err := b.restore(paths...); err != nil {
		return err
	}
	paths = slices.DeleteFunc(paths, func(path string) bool { _, existed := b.Files[path]; return existed })
	state, _, err := mounts.Entries(l.State(), layout.StateEntries()...)
	keep = append(keep, l.Under(b.Pods[plan.Etcd].Data))
	for _, path := range append(paths, state...) {
		_, failed := mounts.RemoveAll(path, keep...)
		err = errors.Join(err, failed)
	}
	_ = syscall.Rmdir(l.State()) // the directory stays if it is a link, a mount point, or in use by others
	return errors.Join(err, b.unlinkState(l))
}

// added lists what hactl writes outside its state, whether kubeadm had it or not.
func added(l layout.Layout) []string {
	gossipDir := filepath.Dir(filepath.Join(l.PKI(), pki.GossipKeyFile))
	return slices.Concat(keyFiles(l), kube.OwnFiles(l), []string{kube.EncryptionFile(l), l.AdoptionDropIn(), gossipDir})
}

// keepRecoveryKeys saves the key without which the backups made meanwhile cannot be opened. The same
// file gets the keys of earlier undos, whose directory this undo replaces.
func (s *session) keepRecoveryKeys() error {
	name := filepath.Base(pki.RecoveryKeyFile)
	kept := filepath.Join(s.dir(), name) // exists if this undo was interrupted
	var keys []byte
	for _, file := range []string{kept, filepath.Join(s.layout.PKI(), pki.RecoveryKeyFile), filepath.Join(s.layout.AdoptionUndone(), name)} {
		text, err := os.ReadFile(file)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		text = bytes.TrimSpace(text)
		if !bytes.Contains(keys, text) {
			keys = fmt.Appendf(keys, "%s\n", text)
		}
	}
	if keys == nil {
		return nil
	}
	return atomicfile.Write(kept, keys, 0o600)
}
