package converge

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/units"
)

// fingerprint is a hash of what a unit's program reads only when it starts, and that is not on
// its command line. If the hash changes, the unit needs a new process; the release of hactl is part of
// the hash. self is the unit's master; zero on a worker.
func fingerprint(c *config.Cluster, l layout.Layout, self config.Master, u units.Unit, release string) string {
	var parts []string
	switch {
	case u.Name == master.Etcd:
		// etcd learns the other members' addresses from the cluster.
		parts = []string{c.Name, self.Address, c.EtcdLocalAddress(self), fmt.Sprint(c.Etcd.Heartbeat, c.Etcd.Election, c.Etcd.Quota)}
		// These settings tell etcd who may write Kubernetes' keys.
		for _, flag := range []string{"etcd-certfile", "etcd-prefix"} {
			if value := c.APIServer.ExtraArgs[flag]; len(value) > 0 {
				parts = append(parts, flag, fmt.Sprint(value))
			}
		}
		for _, a := range []config.Addition{config.EarlyElection, config.GrayFailover, config.RepeatWrites, config.Detour} { // the others are the agent's
			if !c.Etcd.Uses(a) {
				parts = append(parts, "without "+string(a))
			}
		}
	case u.Name == master.Balancer:
		// A master's balancer picks up changes of the list of masters. A worker's balancer has the masters' addresses on
		// its command line.
		parts = []string{fmt.Sprintf("%+v", c.LoadBalancer)}
		if self.Address != "" {
			parts = append(parts, c.BalancerAddress(self))
		}
	case u.Name == master.Egress:
		parts = []string{c.TunnelAddress(self), fmt.Sprint(c.TunnelRanges())}
	case u.Name == master.VIP:
		f := c.FrontDoor
		vip := fmt.Sprintf("%s %q %q %q %q %v", self.Address, c.VirtualAddresses(), f.VIPInterface, f.VIPHooks.Take, f.VIPHooks.Release, f.VIPHooks.Limit())
		parts = append(c.EtcdClientURLs(), vip)
		if f.VIPHooks.Repeat {
			parts = append(parts, "repeat")
		}
	case u.Name == master.Agent:
		parts = []string{self.Address} // the agent picks up changes of everything else
	case u.Name == master.APIServer, strings.HasPrefix(u.Name, master.Podmaster) && ofKubernetes(c, u.Name):
		parts = filesOf(l, u.Exec)
	default:
		return ""
	}
	if slices.Contains([]string{master.Etcd, master.Egress, master.Balancer, master.VIP, master.Agent}, u.Name) {
		// An upgrade puts another program at the same path. Podmasters keep running with the old
		// program, and so do the programs that they run.
		parts = append(parts, release)
	}
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return hex.EncodeToString(sum[:8])
}

// ofKubernetes reports whether a podmaster's program is Kubernetes' own. Nobody knows how other
// programs use the files on their command lines.
func ofKubernetes(c *config.Cluster, unit string) bool {
	name := strings.TrimPrefix(unit, master.Podmaster)
	builtIn := name == config.KubeScheduler || name == config.KubeControllerManager
	return builtIn && !slices.ContainsFunc(c.Singletons, func(s config.Singleton) bool { return s.Name == name && len(s.Command) > 0 })
}

// followed are flags of Kubernetes' binaries for files that the programs write, or read again when the files
// change.
var followed = []string{"authentication-config", "authorization-config", "encryption-provider-config", "audit-log-path"}

// filesOf returns the files on the command line of one of Kubernetes' binaries, each with its
// content. Certificates and keys are left out: programs read them again when they are renewed.
func filesOf(l layout.Layout, argv []string) []string {
	var parts []string
	for _, arg := range argv {
		flag, path, ok := strings.Cut(strings.TrimPrefix(arg, "--"), "=")
		if !ok || !filepath.IsAbs(path) || slices.Contains(followed, flag) || strings.HasPrefix(path, l.PKI()+"/") {
			continue
		}
		if fi, err := os.Stat(path); err != nil || !fi.Mode().IsRegular() {
			continue
		}
		text, err := os.ReadFile(path)
		parts = append(parts, flag, string(text), fmt.Sprint(err == nil))
	}
	return parts
}

// sameButFingerprint reports whether two unit files differ only in their fingerprint, which
// covers settings and the release.
func sameButFingerprint(a, b []byte) bool {
	return len(a) > 0 && bytes.Equal(withoutFingerprint(a), withoutFingerprint(b))
}

func withoutFingerprint(text []byte) []byte {
	var kept []byte
	for line := range bytes.Lines(text) {
		if !bytes.HasPrefix(line, []byte("Fingerprint=")) {
			kept = append(kept, line...)
		}
	}
	return kept
}
