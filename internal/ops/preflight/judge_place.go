package preflight

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/addons/builtin"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/units/systemd"
)

func judgeConfig(f *Facts, v *verdict) {
	add := func(level, fix string, faults []*config.FieldError) {
		for _, fault := range faults {
			v.Add(level, fix, "%v", fault)
		}
	}
	validate := "hactl config validate" + f.Layout.RootFlag()
	for _, m := range f.Misnamed {
		v.Add(Warning, "mv "+m.At+" "+strings.TrimSuffix(m.At, ".yml")+".yaml, or remove it", "%v", m)
	}
	if f.Cluster == nil {
		faults := config.FieldErrors(f.ConfigErr)
		add(Error, "correct it: "+validate, faults)
		if len(faults) == 0 {
			v.Add(Error, hintOf(f.ConfigErr, "hactl config print-defaults"), "%v", f.ConfigErr)
		}
		return
	}
	unusable, badPatch := f.unlessMember(), Error // a member must not publish a broken patch either
	if f.Restoring {
		unusable, badPatch = Warning, Warning // the backup's cluster ran with them
	}
	add(Warning, validate, f.Cluster.Warnings())
	add(Warning, validate, kube.Hazards(f.Cluster))
	add(f.unlessMember(), validate, f.Cluster.Misplaced())
	add(Error, "name a file on this machine; or hactl apply from your own machine, which copies the file", f.Cluster.Uncopied())
	add(Error, validate, f.NetworkFaults)
	add(Warning, validate, f.NetworkWarnings)
	add(unusable, validate, f.Cluster.Unusable())
	faults, warnings := builtin.Check(f.Cluster)
	add(badPatch, validate, faults)
	add(Warning, validate, warnings)
	judgePool(f, v)
}

func judgeName(f *Facts, v *verdict) {
	if f.Cluster.Discovery != nil {
		v.Add(Warning, "hactl bootstrap checks the rest once it has found them",
			"the masters are not discovered yet, so this machine's name and address are not checked")
		return
	}
	self, err := Self(f.Cluster, f.Wanted, f.Hostname, f.Addresses)
	if err != nil {
		v.Add(Error, "--name M, or correct masters in the configuration", "%v", err)
		return
	}
	if other, ok := f.Cluster.MasterByName(f.Hostname); ok && other.Name != self.Name {
		v.Add(Warning, "hostnamectl set-hostname "+self.Name,
			"this machine is called %s, which is another master, but should be %s", f.Hostname, self.Name)
	}
	for _, p := range f.others() {
		if p.Name == self.Name {
			v.Add(Error, "give each machine its own name (--name M); if the other one is an old copy, disconnect it",
				"another machine, at %s, says that it is master %s too", p.Address, p.Name)
		}
	}
}

// others returns the peers that are certainly other machines.
func (f *Facts) others() []Peer {
	return slices.DeleteFunc(slices.Clone(f.Peers), func(p Peer) bool { return f.Machine == "" || p.Machine == "" || p.Machine == f.Machine })
}

func judgeAddress(f *Facts, v *verdict) {
	m := f.Master
	if !isLocal(m.Address, f.Addresses) {
		fix := cmp.Or(translated(m.Address, f.Addresses), fmt.Sprintf("ip address add %s/… dev …, or correct masters in the configuration", m.Address))
		if f.member() { // a copy must not get the original's address, which would take both down
			fix = fmt.Sprintf("if the address of %s has changed, correct masters in the configuration; "+
				"if this disk is a copy of its disk, give this machine its own name and address there, then hactl reset", m.Name)
		}
		v.Add(Error, fix,
			"%s, the address of master %s, is on no interface of this machine (it has %s)", m.Address, m.Name, addressesInWords(f.Addresses))
	}
	if m.SecondAddress != "" && f.Cluster.MastersAreNodes() && !isLocal(m.SecondAddress, f.Addresses) {
		v.Add(f.unlessMember(), "correct its secondAddress in the configuration",
			"%s, the second address of master %s, is on no interface of this machine (it has %s)", m.SecondAddress, m.Name, addressesInWords(f.Addresses))
	}
	for _, p := range f.others() {
		if p.Address == m.Address && p.Name != m.Name {
			v.Add(Error, "correct masters in the configuration, the same on every master",
				"master %s says that %s is its address too", p.Name, p.Address)
		}
	}
	if len(f.Duplicates) > 0 {
		v.Add(Error, "find it with ip neighbour, and remove the address from it",
			"another machine in the network has %s too: %s", m.Address, strings.Join(f.Duplicates, ", "))
	}
	if f.DuplicatesErr != nil {
		unknown(v, fmt.Errorf("check whether another machine has %s: %w", m.Address, f.DuplicatesErr))
	}
	judgeVIPs(f, v)
}

func judgeFirewall(f *Facts, v *verdict) {
	for _, w := range f.Closed {
		v.Add(Error, fmt.Sprintf("on %s: hactl preflight --firewall prints the rules that open its ports", w.Master),
			"%s cannot reach %s/tcp (%s): a firewall?", f.Master.Name, w.Address, w.Why)
	}
}

func judgePorts(f *Facts, v *verdict) {
	for _, p := range f.Ports {
		v.Check = p.check()
		where := fmt.Sprintf("%s/%s", p, p.Net)
		field := ""
		if p.Path != "" {
			field = ", or change " + p.Path
		}
		switch {
		case p.Err != nil:
			unknown(v, fmt.Errorf("%s: %w", where, p.Err))
		case p.Taken && p.Holder.PID == 0:
			v.Add(Error, fmt.Sprintf("find and stop it: ss -lntup 'sport = :%d'%s", p.Port.Port, field),
				"%s, for %s, is taken", where, p.User)
		case p.Taken && !ownUnit(p.Holder.Unit):
			v.Add(Error, stop(p.Holder)+field, "%s, for %s, is taken by %s", where, p.User, p.Holder)
		}
	}
}

// String returns the process's name for findings.
func (p Process) String() string {
	if p.Unit == "" {
		return fmt.Sprintf("%s (pid %d)", p.Name, p.PID)
	}
	return fmt.Sprintf("%s (pid %d, %s)", p.Name, p.PID, p.Unit)
}

// stop returns the command that stops a process permanently.
func stop(p Process) string {
	if strings.HasSuffix(p.Unit, ".service") || strings.HasSuffix(p.Unit, ".socket") {
		return "systemctl disable --now " + p.Unit
	}
	return fmt.Sprintf("stop it: kill %d", p.PID)
}

// Names of a master's units. They must match internal/master's, which the tests check.
var ownUnits = []string{"hactl-etcd", "hactl-egress", "kube-apiserver", "hactl-lb", "hactl-agent"}

const ownPodmasters = "podmaster@"

// ownUnit reports whether a unit belongs to hactl on this machine. A hactl command in its own
// unit may also be asking the Kubernetes binaries for their versions.
func ownUnit(unit string) bool {
	name := strings.TrimSuffix(strings.TrimSuffix(unit, ".service"), ".socket")
	if name == unit {
		return false
	}
	return slices.Contains(ownUnits, name) || strings.HasPrefix(name, ownPodmasters) || strings.HasPrefix(name, systemd.CommandUnit)
}

func judgeOld(f *Facts, v *verdict) {
	o := f.Old
	if len(o.Manifests) > 0 {
		v.Add(Error, "to take that cluster over: hactl adopt plan; if it is no longer needed: kubeadm reset",
			"static pods of another control plane are here: %s", strings.Join(o.Manifests, ", "))
	}
	for _, p := range o.Processes {
		v.Add(Error, stop(p)+"; if kubelet runs it: kubeadm reset", "%s is running, but does not belong to this installation", p)
	}
	if o.EtcdData != "" {
		v.Add(Warning, "if it is no longer needed, remove it", "another etcd has left data in %s; hactl does not touch them", o.EtcdData)
	}
	judgeOldCA(f, v)
	judgeIntent(f, v)
}

func judgeOldCA(f *Facts, v *verdict) {
	o := f.Old
	switch {
	case o.CAErr != nil:
		v.Add(Error, "if nothing needs it any more, move it away", "the CA that is here cannot be read: %v", o.CAErr)
	case o.CAName == "" && o.CAOrg == "":
	case f.Cluster != nil && o.CAOrg == f.Cluster.Name:
	case o.CAOrg != "" && f.Cluster != nil:
		v.Add(Error, "if that cluster no longer exists: hactl reset; otherwise use another machine",
			"%s is the CA of cluster %s, but the configuration is for %s", o.CAFile, o.CAOrg, f.Cluster.Name)
	case o.CAOrg == "" && o.Intent == nil: // a member has long used it
		v.Add(Warning, "move its directory away, unless it was put there for this cluster",
			"%s is a CA that hactl did not create (%s), and would become this cluster's", o.CAFile, o.CAName)
	}
}

// judgeIntent checks which etcd member this machine is, was, or should become.
func judgeIntent(f *Facts, v *verdict) {
	o, in := f.Old, f.Old.Intent
	const fix = "if this machine's old membership is no longer needed: hactl reset"
	switch {
	case o.IntentErr != nil:
		v.Add(Error, fix, "the record of this machine's etcd membership cannot be read: %v", o.IntentErr)
	case in == nil || f.Cluster == nil:
	case in.Cluster != f.Cluster.Name:
		v.Add(Error, fix, "this machine belongs to cluster %s (%s), but the configuration is for %s", in.Cluster, o.IntentFile, f.Cluster.Name)
	case f.Master.Name != "" && in.Member != f.Master.Name && f.copied(in.Member):
		v.Add(Error, fmt.Sprintf("hactl reset, then hactl join, makes this machine master %s, without any effect on %s", f.Master.Name, in.Member),
			"this machine has a copy of the disk of master %s (%s)", in.Member, o.IntentFile)
	case f.Master.Name != "" && in.Member != f.Master.Name:
		v.Add(Error, "--name "+in.Member+"; "+fix, "this machine is master %s (%s), not %s", in.Member, o.IntentFile, f.Master.Name)
	case in.State == etcddata.Removed:
		v.Add(Error, "to add it again as a new member: hactl reset, then hactl join",
			"the cluster has removed this machine's member (%s)", o.IntentFile)
	}
}

// copied reports whether this machine has a copy of the named master's disk: that master's
// configured address is not on this machine.
func (f *Facts) copied(name string) bool {
	m, ok := f.Cluster.MasterByName(name)
	return ok && !isLocal(m.Address, f.Addresses)
}

func judgeToken(f *Facts, v *verdict) {
	if spent := f.member() && errors.Is(f.TokenErr, pki.ErrTokenExpired); f.TokenErr == nil || spent {
		return // after the cluster was created, the token may expire
	}
	v.Add(f.unlessMember(), hintOf(f.TokenErr, "hactl token create"), "%v", f.TokenErr)
}

func judgePrograms(f *Facts, v *verdict) {
	for _, p := range f.Programs {
		switch {
		case errors.Is(p.Err, context.DeadlineExceeded): // nothing is known about it
			v.Add(Warning, "find out what keeps the machine busy: uptime, top", "%v", p.Err)
		case p.NoExec != "":
			fix := "put hactl and podmaster elsewhere"
			if p.Kubernetes {
				fix = "put them elsewhere, and say where with kubernetes.binDir"
			}
			v.Add(Error, fmt.Sprintf("mount -o remount,exec %s, and remove noexec from /etc/fstab; or %s", p.NoExec, fix), "%v", p.Err)
		case p.Err == nil && f.Kernel.SELinux && !systemdMayRun(p.Label):
			v.Add(Error, fmt.Sprintf("restorecon -v %s; if that changes nothing, first semanage fcontext -a -t bin_t %[1]s", p.Path),
				"SELinux prevents systemd from running %s, whose type is %s, probably because it was moved from a home directory", p.Path, p.Label)
		case p.Err == nil && f.Kernel.SELinux && p.Label == "usr_t" && !podmasterRuns(p):
			v.Add(f.unlessMember(), fmt.Sprintf("semanage fcontext -a -t bin_t %s && restorecon -v %[1]s", p.Path),
				"SELinux lets systemd run %s, whose type is usr_t, but it could not connect to etcd", p.Path)
		case p.Err != nil && p.Kubernetes:
			v.Add(Error, "put the Kubernetes binaries there, or correct kubernetes.binDir", "%v", p.Err)
		case p.Err != nil:
			v.Add(Error, "put hactl and podmaster of one release there", "%v", p.Err)
		case !p.Kubernetes && f.Release != "" && p.Version != f.Release:
			v.Add(Warning, "put hactl and podmaster of one release there", "%s is %s, but hactl is %s", p.Path, p.Version, f.Release)
		}
	}
}

// systemdMayRun reports whether systemd may start a program of this type as a service under
// SELinux's targeted policy, which Fedora and RHEL have (github.com/fedora-selinux/selinux-policy).
// A program of type bin_t becomes unconfined_service_t, which may do everything. A type that ends
// in _exec_t belongs to a service with its own policy. A program of type usr_t, like files below
// /opt, stays init_t like systemd itself, which may listen on any port but connect to hardly any.
func systemdMayRun(label string) bool {
	return label == "" || label == "bin_t" || label == "usr_t" || strings.HasSuffix(label, "_exec_t")
}

// podmasterRuns reports whether podmaster starts the program, and not systemd. Such a program has
// podmaster's rights, whatever the type of its file.
func podmasterRuns(p Program) bool {
	name := filepath.Base(p.Path)
	return name == config.KubeScheduler || name == config.KubeControllerManager
}

func judgeKubernetes(f *Facts, v *verdict) {
	want := f.Cluster.Kubernetes.Version
	fix := "put " + want + " there, or correct kubernetes.version"
	switches := f.member() && f.Serving != "" && f.Serving != want
	if switches {
		fix = "set kubernetes.version to " + f.Serving + ", which runs here; hactl upgrade apply changes a cluster's version"
	}
	for _, p := range f.Programs {
		if p.Kubernetes && p.Err == nil && p.Version != want {
			v.Add(Error, fix, "%s is %s, but kubernetes.version is %s", p.Path, p.Version, want)
		}
	}
	now, next := minor(f.Serving), minor(want)
	if step := max(-1, min(next-now, 1)); now > 0 && now+step != next {
		v.Add(Error, fmt.Sprintf("first upgrade all masters to v1.%d", now+step),
			"kube-apiserver %s runs here, but kubernetes.version is %s: Kubernetes can only be upgraded one minor release at a time", f.Serving, want)
	}
	effective := f.Cluster.Kubernetes.Effective()
	if next > minor(effective)+1 {
		v.Add(Error, "hactl upgrade finalize, before you change kubernetes.version", "this master still emulates %s, and kubernetes.version is %s", effective, want)
	}
	if switches && !f.Restoring && len(v.Findings) == 0 {
		v.Add(Warning, fix, "hactl bootstrap switches this master from Kubernetes %s to %s, without an upgrade's checks or emulation", f.Serving, want)
	}
	switch {
	case newerMinor(f.Kubelet, effective):
		v.Add(Warning, "upgrade the API servers before kubelet",
			"kubelet is %s: newer than the API server %s, which Kubernetes does not support", f.Kubelet, effective)
	case minor(f.Kubelet) > 0 && minor(f.Kubelet)+config.OldKubelets < next:
		v.Add(Warning, "upgrade kubelet before the API servers",
			"kubelet is %s: more than %d minor releases older than the API server %s, which Kubernetes does not support", f.Kubelet, config.OldKubelets, want)
	}
}

// minor returns 36 for v1.36.3, and 0 for an invalid version.
func minor(version string) int { return config.Kubernetes{Version: version}.Minor() }

func judgeFlags(f *Facts, v *verdict) {
	if f.RefusalsErr != nil {
		unknown(v, f.RefusalsErr)
	}
	for _, r := range f.Refusals {
		fix := "correct apiServer in the configuration"
		if r.Program != "kube-apiserver" {
			fix = "correct singletons[].extraArgs of " + r.Program + " in the configuration"
		}
		v.Add(Error, fix, "%s does not start with this configuration: %s", r.Program, r.Why)
	}
}

// newerMinor reports whether version a belongs to a later minor release than b; false if either is invalid.
func newerMinor(a, b string) bool {
	var aMajor, aMinor, bMajor, bMinor int
	if _, err := fmt.Sscanf(a, "v%d.%d", &aMajor, &aMinor); err != nil {
		return false
	}
	if _, err := fmt.Sscanf(b, "v%d.%d", &bMajor, &bMinor); err != nil {
		return false
	}
	return cmp.Or(cmp.Compare(aMajor, bMajor), cmp.Compare(aMinor, bMinor)) > 0
}

// hintOf returns the hint of an error.
func hintOf(err error, otherwise string) string {
	return cmp.Or(exitcode.HintOf(err), otherwise)
}
