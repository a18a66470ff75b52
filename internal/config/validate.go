package config

import (
	"fmt"
	"math"
	"path"
	"regexp"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/base/majority"
)

// Validate returns every fault of c as a *FieldError, joined; nil if there is none. It allows an
// even number of masters (CheckMasterCount), and does not look at the machine: preflight checks
// files and ports.
func (c *Cluster) Validate() error { return joinFields(c.validate()) }

// CheckMasterCount rejects an even number of masters: a second or fourth one can fail like the
// others, but the cluster still survives no more failures than without it. Callers skip the check
// if the user insists (--allow-even). With discovery it checks discovery.expect.
func (c *Cluster) CheckMasterCount() error {
	n, field := c.Seats(), "masters"
	if c.Discovery != nil {
		n, field = c.Discovery.Expect, "discovery.expect"
	}
	if n > 0 && n%2 == 0 {
		return &FieldError{Path: field, Value: fmt.Sprint(n), Err: fmt.Errorf(
			"an even number of masters tolerates no more failures than one master fewer (%d of %d): have %d or %d", majority.Tolerates(n), n, n-1, n+1)}
	}
	return nil
}

// MinTTL is the shortest lease that outlasts an election with these timings: one and a half
// elections, rounded up to whole seconds. etcd has the same rule for its leases.
func MinTTL(heartbeat, election time.Duration) time.Duration {
	if heartbeat <= 0 || election <= 0 {
		return 0
	}
	ticks := 3 * (election / heartbeat) / 2
	return time.Duration(math.Ceil((ticks * heartbeat).Seconds())) * time.Second
}

// checker collects faults.
type checker struct{ faults []*FieldError }

func (k *checker) bad(path string, value any, format string, args ...any) {
	k.faults = append(k.faults, &FieldError{Path: path, Value: fmt.Sprint(value), Err: fmt.Errorf(format, args...)})
}

var (
	dnsLabel    = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)
	dnsName     = regexp.MustCompile(`^(\*\.)?[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?(\.[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?)*$`)
	kubeVersion = regexp.MustCompile(`^v1\.(0|[1-9][0-9]*)\.(0|[1-9][0-9]*)$`)
)

func (c *Cluster) validate() []*FieldError {
	k := &checker{}
	k.header(c)
	k.masters(c)
	k.nodes(c)
	k.supervisor(c)
	k.failover(c)
	k.logins(c)
	k.addons(c)
	k.ownAddons(c.Addons.Own)
	k.images(c.Images)
	k.proxy(c.Proxy)
	k.security(c.Security)
	k.frontDoor(c.FrontDoor)
	k.virtual(c)
	k.allAddresses(c)
	k.vip(c)
	k.kubernetes(c)
	k.dns(c)
	k.telemetry(c.Addons)
	k.localStorage(c.Addons.Storage)
	k.volumeBackup(c)
	k.serviceBalancer(c)
	k.ingress(c)
	k.addonPorts(c)
	k.apiServer(c.APIServer)
	k.etcd(c.Etcd)
	k.singletons(c)
	k.loops(c)
	k.ports(c)
	return k.faults
}

func (k *checker) header(c *Cluster) {
	if c.APIVersion != V1 && c.APIVersion != V1Alpha1 {
		k.bad("apiVersion", c.APIVersion, "this hactl reads %s and %s; a newer format needs a newer hactl", V1, V1Alpha1)
	}
	if c.Kind != Kind {
		k.bad("kind", c.Kind, "must be %s", Kind)
	}
	k.label("name", c.Name, "the cluster's name")
	k.file("token.file", c.Token.File, true)
	k.mastersFiles(c)
}

// label checks a name that becomes part of host names, certificates and units.
func (k *checker) label(path, name, what string) {
	switch {
	case name == "":
		k.bad(path, "", "missing: %s", what)
	case !dnsLabel.MatchString(name):
		k.bad(path, name, "must be a DNS label: at most 63 lower-case letters, digits and inner dashes")
	}
}

// file checks an absolute path.
func (k *checker) file(field, file string, required bool) {
	switch {
	case file == "" && required:
		k.bad(field, "", "missing: a file")
	case file != "" && !path.IsAbs(file):
		k.bad(field, file, "must be an absolute path: daemons have no working directory of their own")
	}
}

// maxElection is the longest election timeout that etcd accepts.
const maxElection = 50 * time.Second

func (k *checker) etcd(e Etcd) {
	if e.Heartbeat < time.Millisecond || e.Heartbeat > maxElection/5 || e.Heartbeat%time.Millisecond != 0 {
		k.bad("etcd.heartbeat", formatDuration(e.Heartbeat), "must be whole milliseconds from 1ms to %s", maxElection/5)
	}
	switch {
	case e.Election <= 0 || e.Election%time.Millisecond != 0:
		k.bad("etcd.election", formatDuration(e.Election), "must be whole milliseconds, more than 0")
	case e.Election > maxElection:
		k.bad("etcd.election", formatDuration(e.Election), "etcd takes at most 50s")
	case e.Heartbeat <= maxElection/5 && e.Election < 5*e.Heartbeat:
		k.bad("etcd.election", formatDuration(e.Election), "must be at least 5 times etcd.heartbeat %s", formatDuration(e.Heartbeat))
	}
	if e.Quota < 1<<20 {
		k.bad("etcd.quota", e.Quota, "must be at least 1Mi")
	}
	if _, err := e.DefragShare(); err != nil {
		k.bad("etcd.defrag", e.Defrag, "%v", err)
	}
	k.replaceAfter(e)
	k.disable(e)
	b := e.Backup
	if b.Every < time.Second {
		k.bad("etcd.backup.every", formatDuration(b.Every), "must be at least 1s; etcd.backup.to: [] turns backups off")
	}
	if b.Keep < 1 {
		k.bad("etcd.backup.keep", b.Keep, "must be at least 1")
	}
	k.backupMore(b)
	for i, to := range b.To {
		field := fmt.Sprintf("etcd.backup.to[%d]", i)
		if first := slices.Index(b.To, to); first < i {
			k.bad(field, to, "same as etcd.backup.to[%d]", first)
			continue
		}
		k.backupURL(field, to)
	}
}

// minReplaceAfter is longer than a reboot or an upgrade of the agent takes.
const minReplaceAfter = 5 * time.Minute

// replaceAfter checks that the conditions for a replacement can be met.
func (k *checker) replaceAfter(e Etcd) {
	const field = "etcd.replaceAfter"
	value := formatDuration(e.ReplaceAfter)
	switch {
	case e.ReplaceAfter == 0:
	case e.ReplaceAfter < minReplaceAfter:
		k.bad(field, value, "must be at least %s, or 0 for never: a master that is rebooting is not lost", formatDuration(minReplaceAfter))
	case len(e.Backup.To) == 0:
		k.bad(field, value, "masters are only replaced if there is a backup: set etcd.backup.to")
	case e.Backup.Rehearse == RehearseNever:
		k.bad(field, value, "masters are only replaced after a backup has passed a test restore: etcd.backup.rehearse must not be %s", RehearseNever)
	}
}

// loops checks the two health loops: the balancer's and the watchdog's.
func (k *checker) loops(c *Cluster) {
	check, wd := c.LoadBalancer.Check, c.Watchdog
	k.probe("loadBalancer.check", check.Every, check.Timeout)
	k.atLeastOne("loadBalancer.check.rise", check.Rise)
	k.atLeastOne("loadBalancer.check.fall", check.Fall)
	told := len(k.faults)
	k.probe("watchdog", wd.Every, wd.Timeout)
	k.atLeastOne("watchdog.fall", wd.Fall)
	k.atLeastOne("watchdog.budget", wd.Budget)
	k.limits(wd)
	sound := len(k.faults) == told
	// A hang is only noticed after fall failed probes. Within a window shorter than budget times
	// that, the budget could never be used up. This is only checked if all of these are in range.
	need := time.Duration(wd.Budget) * time.Duration(wd.Fall) * max(wd.Every, wd.Timeout)
	if wd.Window <= 0 {
		k.bad("watchdog.window", formatDuration(wd.Window), "must be more than 0")
	} else if sound && wd.Window < need {
		k.bad("watchdog.window", formatDuration(wd.Window),
			"the budget could never be used up: finding a hang %d times takes at least %s (budget x fall x the longer of every and timeout)",
			wd.Budget, formatDuration(need))
	}
}

// limits checks clusterBudget, reboot and limits of the watchdog.
func (k *checker) limits(wd Watchdog) {
	k.atLeastOne("watchdog.clusterBudget", wd.ClusterBudget)
	if wd.Reboot != RebootNever && wd.Reboot != RebootAllowed {
		k.bad("watchdog.reboot", wd.Reboot, "want %s or %s", RebootNever, RebootAllowed)
	}
	l := wd.Limits
	if l.Hold < 15*time.Second || l.Hold > 24*time.Hour {
		k.bad("watchdog.limits.hold", formatDuration(l.Hold), "must be from 15s to 24h")
	}
	for _, f := range []struct {
		field string
		value int
	}{{"files", l.Files}, {"diskFree", l.DiskFree}} {
		if f.value < 0 || f.value > 99 {
			k.bad("watchdog.limits."+f.field, f.value, "must be a share in percent, from 1 to 99, or 0 for none")
		}
	}
	for _, f := range []struct {
		field string
		limit Limit
	}{{"etcd", l.Etcd}, {"apiServer", l.APIServer}, {"loadBalancer", l.LoadBalancer}, {"podmaster", l.Podmaster}} {
		if m := f.limit.Memory; m != 0 && m < 64<<20 {
			k.bad("watchdog.limits."+f.field+".memory", m, "must be at least 64Mi, or 0 for no limit")
		}
		if n := f.limit.Goroutines; n != 0 && n < 1000 {
			k.bad("watchdog.limits."+f.field+".goroutines", n, "must be at least 1000, or 0 for no limit")
		}
	}
}

func (k *checker) atLeastOne(path string, n int) {
	if n < 1 || n > 1000 {
		k.bad(path, n, "must be from 1 to 1000")
	}
}

// probe checks the timing of a repeated probe.
func (k *checker) probe(path string, every, timeout time.Duration) {
	if every < 10*time.Millisecond || every > time.Hour {
		k.bad(path+".every", formatDuration(every), "must be from 10ms to 1h")
	}
	switch {
	case timeout < 10*time.Millisecond || timeout > time.Hour:
		k.bad(path+".timeout", formatDuration(timeout), "must be from 10ms to 1h")
	case every > 0 && timeout > 10*every:
		k.bad(path+".timeout", formatDuration(timeout), "at most 10 times %s.every %s: a hung probe would hide what the next ones see", path, formatDuration(every))
	}
}
