package preflight

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/units/systemd"
	"github.com/hactl/hactl/test/must"
)

var checks = checksFor(onMaster, worker{})

func checksNamed(names ...string) []check {
	return slices.DeleteFunc(slices.Clone(checks), func(c check) bool { return !slices.Contains(names, c.name) })
}

// good returns the facts of a machine without any problem.
func good(t *testing.T) Facts {
	t.Helper()
	c := config.Default()
	c.Name = "prod"
	c.Masters = []config.Master{{Name: "m1", Address: "10.245.1.11"}, {Name: "m2", Address: "10.245.1.12"}, {Name: "m3", Address: "10.245.1.13"}}
	must.Do(t, c.Validate())
	f := Facts{
		Cluster: c, Master: c.Masters[0], Hostname: "m1",
		Addresses: []netip.Addr{netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("10.245.1.11")},
		Machine:   "a",
		Kernel:    Kernel{Release: "6.1.0", SELinux: true, FirstPort: 32768, LastPort: 60999},
		Systemd:   Systemd{Booted: true, Version: 252, State: "running"},
		Peers:     []Peer{{Name: "m2", Address: "10.245.1.12", Machine: "b", Skew: 3 * time.Millisecond}},
		Fsync:     Fsync{Dir: "/var/lib", Writes: 200, P99: 2 * time.Millisecond, Max: 4 * time.Millisecond},
		Volumes:   []Volume{{Paths: []string{"/var/lib/hactl/etcd", "/var/log/hactl"}, Free: 40 << 30, Need: 18 << 30, Least: 1 << 30}},
		OpenFiles: 1 << 20, Memory: 4 << 30, CPUs: 4, Release: "v1 go",
		Programs: []Program{
			{Path: "/opt/hactl/hactl", Version: "v1 go"}, {Path: "/opt/hactl/podmaster", Version: "v1 go", Label: "bin_t"},
			{Path: "/opt/hactl/kube/kube-apiserver", Kubernetes: true, Version: c.Kubernetes.Version},
		},
		Kubelet: c.Kubernetes.Version,
		Old:     Old{IntentFile: "/var/lib/hactl/etcd-intent.json"},
	}
	for _, p := range c.Ports(f.Master) {
		for _, n := range networks(p) {
			f.Ports = append(f.Ports, PortUse{Port: p, Net: n})
		}
	}
	return f
}

func (f *Facts) take(port int, network string, by Process) {
	for i := range f.Ports {
		if f.Ports[i].Port.Port == port && f.Ports[i].Net == network {
			f.Ports[i].Taken, f.Ports[i].Holder = true, by
		}
	}
}

func intent(cluster, member string, s etcddata.State) *etcddata.Intent {
	in := etcddata.NewIntent(cluster, member, []etcddata.Peer{{Name: member, URL: "https://10.245.1.11:2380"}})
	in.State = s
	return &in
}

type fault struct {
	name    string
	given   func(*Facts)
	check   string
	level   string
	problem string // part of
	fix     string // part of
}

// faults contains one problem at a time, and the only finding that it must cause.
var faults = []fault{
	{"no file", func(f *Facts) {
		*f = Facts{ConfigErr: exitcode.Errorf(exitcode.Usage, "read: %w", fs.ErrNotExist).WithHint("make one"), Systemd: f.Systemd, CPUs: 2, OpenFiles: 1 << 20, Memory: 4 << 30}
	}, CheckConfig, Error, "read: file does not exist", "make one"},
	{"a flag that removes a protection", func(f *Facts) {
		f.Cluster.APIServer.ExtraArgs = map[string]string{"authorization-mode": "AlwaysAllow"}
	}, CheckConfig, Warning, "may do everything", "hactl config validate"},
	{"an even number", func(f *Facts) {
		f.Cluster.Masters = f.Cluster.Masters[:2]
	}, CheckConfig, Warning, "2", "hactl config validate"},
	{"a drop-in of another name", func(f *Facts) {
		f.Misnamed = []*config.FieldError{{At: "/d/10-port.yml", Err: errors.New("not read")}}
	}, CheckConfig, Warning, "/d/10-port.yml: not read", "mv /d/10-port.yml /d/10-port.yaml"},
	{"a virtual IP that is taken", func(f *Facts) { f.VIPs = []VIP{{Owner: []byte{2, 0, 0, 0, 0, 7}}} }, CheckAddress, Error, "02:00:00:00:00:07", "choose another"},
	{"a virtual IP that a running cluster cannot hold", func(f *Facts) {
		f.VIPs, f.Old.Intent = []VIP{{Unusable: errors.New("eth0 is down")}}, intent("prod", "m1", etcddata.Used)
	}, CheckAddress, Warning, "eth0 is down", "frontDoor.vipInterface"},
	{"a front door among the services", func(f *Facts) { f.Cluster.FrontDoor.Host = "10.96.0.1" }, CheckConfig, Error, "10.96.0.1", "hactl config validate"},
	{"a front door among the pods of a cluster that runs", func(f *Facts) {
		f.Cluster.FrontDoor.Host, f.Old.Intent = "10.244.3.3", intent("prod", "m1", etcddata.Used)
	}, CheckConfig, Warning, "10.244.3.3", "hactl config validate"},
	{"a patch without a target in a cluster that runs", func(f *Facts) {
		f.Cluster.Addons.DNS.Patches, f.Old.Intent = []config.Patch{{Patch: "{}"}}, intent("prod", "m1", etcddata.Used)
	}, CheckConfig, Error, "addons.dns.patches[0].target", "hactl config validate"},
	{"wrong --name", func(f *Facts) { f.Wanted = "m9" }, CheckName, Error, `no master "m9", only m1 (10.245.1.11), m2`, "--name"},
	{"nobody's machine", func(f *Facts) {
		f.Hostname, f.Addresses, f.Master = "pc", []netip.Addr{netip.MustParseAddr("10.0.0.9")}, config.Master{}
	}, CheckName, Error, "this machine, pc with 10.0.0.9, has neither the name nor an address of a master", "--name"},
	{"not discovered yet", func(f *Facts) {
		f.Cluster.Masters, f.Cluster.Discovery, f.Master, f.Peers = nil, &config.Discovery{Seeds: []string{"10.245.1.11"}, Expect: 3}, config.Master{}, nil
	}, CheckName, Warning, "not discovered yet", "hactl bootstrap"},
	{"another's hostname", func(f *Facts) { f.Hostname = "m2" }, CheckName, Warning, "called m2, which is another master, but should be m1", "hostnamectl set-hostname m1"},
	{"two of one name", func(f *Facts) {
		f.Peers = append(f.Peers, Peer{Name: "m1", Address: "10.245.1.99", Machine: "z"})
	}, CheckName, Error, "another machine, at 10.245.1.99, says that it is master m1 too", "its own name"},
	{"address elsewhere", func(f *Facts) {
		f.Addresses = []netip.Addr{netip.MustParseAddr("10.0.0.9")}
	}, CheckAddress, Error, "10.245.1.11, the address of master m1, is on no interface of this machine (it has 10.0.0.9)", "ip address add 10.245.1.11"},
	{"an address that a copy must not take", func(f *Facts) {
		f.Addresses, f.Old.Intent = []netip.Addr{netip.MustParseAddr("10.0.0.9")}, intent("prod", "m1", etcddata.Used)
	}, CheckAddress, Error, "10.245.1.11, the address of master m1, is on no interface", "if this disk is a copy of its disk, give this machine its own name and address"},
	{"a public address", func(f *Facts) { f.Master.Address = "203.0.113.7" }, CheckAddress, Error, "203.0.113.7", "address: 10.245.1.11, ssh: {host: 203.0.113.7}"},
	{"a wrong second address", func(f *Facts) { // otherwise it would look like a closed port of the pod network
		f.Cluster.MastersAsNodes, f.Master.SecondAddress = config.MastersSchedulable, "fd00::11"
	}, CheckAddress, Error, "fd00::11", "secondAddress"},
	{"two of one address", func(f *Facts) { f.Peers[0].Address = "10.245.1.11" }, CheckAddress, Error, "master m2 says that 10.245.1.11 is its address too", "masters"},
	{"answered by another", func(f *Facts) { f.Duplicates = []string{"02:00:00:00:00:01"} }, CheckAddress, Error, "another machine in the network has 10.245.1.11 too: 02:00:00:00:00:01", "ip neighbour"},
	{"the network cannot be asked", func(f *Facts) { f.DuplicatesErr = errors.New("only root") }, CheckAddress, Warning, "could not be checked", "root"},
	{"a user", func(f *Facts) { f.UID = 1000 }, CheckRoot, Error, "this is user 1000", "sudo"},
	{"no systemd", func(f *Facts) { f.Systemd = Systemd{} }, CheckSystemd, Error, "PID 1 is not systemd", "hactl dev up"},
	{"shutting down", func(f *Facts) { f.Systemd.State = "stopping" }, CheckSystemd, Error, "systemd is stopping", "is-system-running"},
	{"a proxy for all units", func(f *Facts) { f.Systemd.Proxy = httpsProxy.MatchString(`["LANG=C", "https_proxy=p:1"]`) }, CheckSystemd, Warning, "HTTPS_PROXY", "DefaultEnvironment"},
	{"old systemd", func(f *Facts) { f.Systemd.Version = 246 }, CheckSystemd, Warning, "systemd 246 is older than 247", "upgrade"},
	{"a systemd that cannot kill what hangs", func(f *Facts) { f.Systemd.Version = 239 }, CheckSystemd, Error, "240 is the first version that can", "247 or newer"},
	{"the same under a master that runs", func(f *Facts) {
		f.Systemd.Version, f.Old.Intent = 239, intent("prod", "m1", etcddata.Used)
	}, CheckSystemd, Warning, "240 is the first version that can", "247 or newer"},
	{"an old kernel under a master that runs", func(f *Facts) {
		f.Kernel.NoPidfd, f.Old.Intent = true, intent("prod", "m1", etcddata.Used)
	}, CheckKernel, Warning, "has no pidfd_open", "5.3"},
	{"an old kernel", func(f *Facts) { f.Kernel.Release, f.Kernel.NoPidfd = "4.18.0", true }, CheckKernel, Error, "Linux 4.18.0 has no pidfd_open", "5.3"},
	{"no user namespaces", func(f *Facts) { f.Kernel.NoUserNamespaces = true }, CheckKernel, Warning, "user namespaces are disabled", "sysctl -w user.max_user_namespaces=15000"},
	{"ports for everybody", func(f *Facts) {
		f.Kernel.FirstPort, f.Kernel.ReservedPorts = 2380, "6443,9000-9500"
	}, CheckLocalPorts, Warning, "this master's ports (2380-2382,6444,7946-7947,10257,10259)", "net.ipv4.ip_local_reserved_ports=6443,9000-9500,2379-2382,6443-6444,7946-7947,9443,9445-9446,9450-9451,10257,10259"},
	{"old control groups", func(f *Facts) { f.Kernel.CgroupV1, f.Kubelet = true, "v1.35.0" }, CheckCgroups, Warning, "kubelet v1.35.0 does not start", "failCgroupV1: false"},
	{"no D-Bus", func(f *Facts) { f.Systemd.BusErr = errors.New("dial /run/dbus") }, CheckDBus, Error, "over D-Bus: dial /run/dbus", "install dbus"},
	{"a port of somebody", func(f *Facts) {
		f.take(6443, "tcp", Process{812, "haproxy", "haproxy.service"})
	}, "Port-6443", Error, "10.245.1.11:6443/tcp, for the load balancer, is taken by haproxy (pid 812, haproxy.service)", "systemctl disable --now haproxy.service, or change frontDoor.port"},
	{"a port of nobody known", func(f *Facts) { f.take(2379, "tcp", Process{}) }, "Port-2379", Error, "10.245.1.11:2379/tcp, for etcd, clients, is taken", "ss -lntup 'sport = :2379'"},
	{"a port of a process", func(f *Facts) { f.take(7946, "udp", Process{9, "serf", ""}) }, "Port-7946", Error, "10.245.1.11:7946/udp, for gossip, is taken by serf (pid 9)", "kill 9"},
	{"a unit like ours", func(f *Facts) { f.take(6443, "tcp", Process{9, "x", "hactl-lb-2.service"}) }, "Port-6443", Error, "hactl-lb-2.service", "disable"},
	{"a port that cannot be tried", func(f *Facts) { f.Ports[0].Err = errors.New("permission denied") }, "Port-6443", Warning, "could not be checked", "root"},
	{"kubeadm's manifests", func(f *Facts) {
		f.Old.Manifests = []string{"/etc/kubernetes/manifests/etcd.yaml"}
	}, CheckOld, Error, "static pods of another control plane are here: /etc/kubernetes/manifests/etcd.yaml", "kubeadm reset"},
	{"another control plane", func(f *Facts) {
		f.Old.Processes = []Process{{7, "etcd", "etcd.service"}}
	}, CheckOld, Error, "etcd (pid 7, etcd.service) is running", "systemctl disable --now etcd.service"},
	{"another etcd's data", func(f *Facts) { f.Old.EtcdData = "/var/lib/etcd" }, CheckOld, Warning, "data in /var/lib/etcd", "remove"},
	{"another cluster's CA", func(f *Facts) {
		f.Old.CAFile, f.Old.CAName, f.Old.CAOrg = "/pki/ca.crt", "kubernetes-ca", "test"
	}, CheckOld, Error, "/pki/ca.crt is the CA of cluster test, but the configuration is for prod", "hactl reset"},
	{"kubeadm's CA", func(f *Facts) { f.Old.CAFile, f.Old.CAName = "/pki/ca.crt", "kubernetes" }, CheckOld, Warning, "a CA that hactl did not create (kubernetes)", "move"},
	{"a broken CA", func(f *Facts) { f.Old.CAErr = errors.New("ca.crt: no PEM") }, CheckOld, Error, "ca.crt: no PEM", "move"},
	{"a member of another cluster", func(f *Facts) {
		f.Old.Intent = intent("test", "m1", etcddata.Used)
	}, CheckOld, Error, "to cluster test (/var/lib/hactl/etcd-intent.json), but the configuration is for prod", "hactl reset"},
	{"another member", func(f *Facts) { f.Old.Intent = intent("prod", "gone", etcddata.Used) }, CheckOld, Error, "this machine is master gone", "--name gone"},
	{"a copy of another master", func(f *Facts) { f.Old.Intent = intent("prod", "m3", etcddata.Used) }, CheckOld, Error, "this machine has a copy of the disk of master m3", "hactl reset, then hactl join"},
	{"a removed member", func(f *Facts) { f.Old.Intent = intent("prod", "m1", etcddata.Removed) }, CheckOld, Error, "the cluster has removed this machine's member", "hactl reset, then hactl join"},
	{"a broken intent", func(f *Facts) { f.Old.IntentErr = errors.New("version 9") }, CheckOld, Error, "version 9", "hactl reset"},
	{"two minor releases at once", func(f *Facts) { f.Serving = "v1.34.2" }, CheckKubernetes, Error, "kube-apiserver v1.34.2 runs here, but kubernetes.version is v1.36.3", "first upgrade all masters to v1.35"},
	{"an upgrade by bootstrap", func(f *Facts) {
		f.Serving, f.Old.Intent = "v1.35.4", intent("prod", "m1", etcddata.Used)
	}, CheckKubernetes, Warning, "from Kubernetes v1.35.4 to v1.36.3", "hactl upgrade apply"},
	{"two minor releases back", func(f *Facts) { f.Serving = "v1.38.0" }, CheckKubernetes, Error, "one minor release at a time", "v1.37"},
	{"a kubelet that is too old", func(f *Facts) { f.Kubelet = "v1.32.9" }, CheckKubernetes, Warning, "more than 3 minor releases older", "upgrade kubelet"},
	{"flags that are refused", func(f *Facts) {
		f.Refusals = []kube.Refusal{{Program: "kube-scheduler", Why: "unknown flag: --vv"}}
	}, CheckFlags, Error, "kube-scheduler does not start with this configuration: unknown flag: --vv", "singletons[].extraArgs of kube-scheduler"},
	{"flags that nobody judged", func(f *Facts) { f.RefusalsErr = errors.New("no space left") }, CheckFlags, Warning, "no space left", "root"},
	{"no token", func(f *Facts) {
		f.TokenErr = exitcode.Errorf(exitcode.Usage, "no token").WithHint("hactl token create > T")
	}, CheckToken, Error, "no token", "hactl token create > T"},
	{"no token, and no need", func(f *Facts) {
		f.TokenErr, f.Old.Intent = errors.New("no token"), intent("prod", "m1", etcddata.Used)
	}, CheckToken, Warning, "no token", "hactl token create"},
	{"an expired token", func(f *Facts) {
		f.TokenErr = pki.TokenValid(pki.NewToken(time.Unix(1, 0)), time.Unix(2, 0))
	}, CheckToken, Error, "the token expired", "hactl token rotate"},
	{"no podmaster", func(f *Facts) { f.Programs[1] = Program{Path: "/p", Err: errors.New("/p: no such file")} }, CheckPrograms, Error, "/p: no such file", "hactl and podmaster"},
	{"no API server", func(f *Facts) {
		f.Programs[2] = Program{Path: "/k", Kubernetes: true, Err: errors.New("/k is not an executable file")}
	}, CheckPrograms, Error, "/k is not an executable file", "kubernetes.binDir"},
	{"programs where none may run", func(f *Facts) {
		f.Programs[2] = Program{Path: "/srv/k", Kubernetes: true, NoExec: "/srv", Err: errors.New("/srv is mounted noexec")}
	}, CheckPrograms, Error, "/srv is mounted noexec", "mount -o remount,exec /srv"},
	{"programs moved from a home folder", func(f *Facts) { f.Programs[2].Label = "user_home_t" }, CheckPrograms, Error, "SELinux prevents systemd from running /opt/hactl/kube/kube-apiserver, whose type is user_home_t", "restorecon -v /opt/hactl/kube/kube-apiserver"},
	{"an API server below /opt", func(f *Facts) { f.Programs[2].Label = "usr_t" }, CheckPrograms, Error, "run /opt/hactl/kube/kube-apiserver, whose type is usr_t, but it could not connect to etcd", "semanage fcontext -a -t bin_t /opt/hactl/kube/kube-apiserver && restorecon"},
	{"an API server below /opt that runs", func(f *Facts) {
		f.Programs[2].Label, f.Old.Intent = "usr_t", intent("prod", "m1", etcddata.Used)
	}, CheckPrograms, Warning, "whose type is usr_t", "restorecon"},
	{"a busy machine", func(f *Facts) {
		f.Programs[2] = Program{Path: "/k", Kubernetes: true, Err: fmt.Errorf("/k has not answered: %w", context.DeadlineExceeded)}
	}, CheckPrograms, Warning, "/k has not answered", "busy"},
	{"two releases", func(f *Facts) { f.Programs[1].Version = "v2 go" }, CheckPrograms, Warning, "/opt/hactl/podmaster is v2 go, but hactl is v1 go", "one release"},
	{"another Kubernetes", func(f *Facts) { f.Programs[2].Version = "v1.30.0" }, CheckKubernetes, Error, "kube-apiserver is v1.30.0, but kubernetes.version is v1.3", "kubernetes.version"},
	{"a newer kubelet", func(f *Facts) { f.Kubelet = "v1.99.0" }, CheckKubernetes, Warning, "kubelet is v1.99.0", "API servers before"},
	{"a slow disk", func(f *Facts) { f.Fsync.P99 = 11 * time.Millisecond }, CheckFsync, Warning, "takes 11ms (99th percentile of 200, worst 4ms); etcd recommends less than 10ms", "SSD"},
	{"a very slow disk", func(f *Facts) { f.Fsync.P99 = 101 * time.Millisecond }, CheckFsync, Error, "takes 101ms", "SSD"},
	{"a very slow disk of a member", func(f *Facts) {
		f.Fsync.P99, f.Old.Intent = 101*time.Millisecond, intent("prod", "m1", etcddata.Used)
	}, CheckFsync, Warning, "takes 101ms", "SSD"},
	{"no disk", func(f *Facts) { f.Fsync.Err = errors.New("input/output error") }, CheckFsync, Error, "input/output error", "dmesg"},
	{"memory for a disk", func(f *Facts) { f.Fsync.FS = "tmpfs" }, CheckFsync, Warning, "/var/lib is in memory", "mount"},
	{"little room", func(f *Facts) { f.Volumes[0].Free = 17 << 30 }, CheckSpace, Warning, "17.0 GiB free for /var/lib/hactl/etcd, /var/log/hactl", "etcd.quota"},
	{"no room", func(f *Facts) { f.Volumes[0].Free = 900 << 20 }, CheckSpace, Error, "900 MiB free for /var/lib/hactl/etcd, /var/log/hactl: a master must not start with less than 1.0 GiB", "space"},
	{"read-only", func(f *Facts) { f.Volumes[0].ReadOnly = true }, CheckSpace, Error, "read-only", "remount"},
	{"room not known", func(f *Facts) { f.Volumes[0].Err = errors.New("stale handle") }, CheckSpace, Warning, "stale handle", "root"},
	{"few files", func(f *Facts) { f.OpenFiles = 20000 }, CheckFiles, Warning, "20000 files", "nr_open"},
	{"very few files", func(f *Facts) { f.OpenFiles = 1024 }, CheckFiles, Error, "1024 files", "nr_open"},
	{"files not known", func(f *Facts) { f.OpenFilesErr = errors.New("denied") }, CheckFiles, Warning, "denied", "root"},
	{"a firewall", func(f *Facts) {
		f.Closed = []BlockedPort{{"m2", "10.245.1.12:2380", "no answer"}}
	}, CheckFirewall, Error, "m1 cannot reach 10.245.1.12:2380/tcp (no answer): a firewall?", "on m2: hactl preflight --firewall"},
	{"a second ahead", func(f *Facts) { f.Peers[0].Skew = 1100 * time.Millisecond }, CheckSkew, Warning, "the clock of master m2 is 1.1s ahead of this machine's", "timedatectl"},
	{"an hour behind", func(f *Facts) { f.Peers[0].Skew = -time.Hour }, CheckSkew, Error, "the clock of master m2 is 1h0m0s behind this machine's", "timedatectl"},
	{"no time server", func(f *Facts) { f.Unsynchronised = true }, CheckClock, Warning, "not synchronized with a time server", "chrony"},
	{"the clock cannot be asked", func(f *Facts) { f.ClockErr = errors.New("denied") }, CheckClock, Warning, "denied", "root"},
	{"little memory", func(f *Facts) { f.Memory = 1 << 30 }, CheckMemory, Warning, "1.0 GiB of memory", "2 GB"},
	{"memory not known", func(f *Facts) { f.MemoryErr = errors.New("denied") }, CheckMemory, Warning, "denied", "root"},
	{"one CPU", func(f *Facts) { f.CPUs = 1 }, CheckCPU, Warning, "one CPU", "2 CPUs"},
	{"swap", func(f *Facts) { f.Swap = 1 << 30 }, CheckSwap, Warning, "swap is on (1.0 GiB)", "swapoff"},
}

func TestEachFaultIsFoundAndNothingElse(t *testing.T) {
	for _, c := range faults {
		t.Run(c.name, func(t *testing.T) {
			f := good(t)
			c.given(&f)
			got := evaluate(&f, checks)
			if len(got) != 1 {
				t.Fatalf("%d findings, want one: %+v", len(got), got)
			}
			x := got[0]
			if x.Check != c.check || x.Level != c.level || !strings.Contains(x.Problem, c.problem) || !strings.Contains(x.Fix, c.fix) {
				t.Errorf("got %+v\nwant %s %s with %q, cured by %q", x, c.level, c.check, c.problem, c.fix)
			}
		})
	}
}

func TestEveryCheckIsTried(t *testing.T) {
	f := good(t)
	for _, n := range names(&f, checks) {
		if strings.HasPrefix(n, portPrefix) {
			n = "Port-6443"
		}
		if !slices.ContainsFunc(faults, func(c fault) bool { return c.check == n }) {
			t.Errorf("no fault of %s is in the table", n)
		}
	}
}

func TestWhatIsAllowed(t *testing.T) {
	cases := map[string]func(*Facts){
		"a sound machine":                 func(*Facts) {},
		"a master that serves":            func(f *Facts) { f.Old.Intent = intent("prod", "m1", etcddata.Used) },
		"a founding that is under way":    func(f *Facts) { f.Old.Intent = intent("prod", "m1", etcddata.Pending) },
		"its own balancer":                func(f *Facts) { f.take(6443, "tcp", Process{9, "hactl", "hactl-lb.service"}) },
		"its own socket, kept by systemd": func(f *Facts) { f.take(6443, "tcp", Process{1, "systemd", "hactl-lb.socket"}) },
		"its own scheduler":               func(f *Facts) { f.take(10259, "tcp", Process{9, "kube-scheduler", "podmaster@kube-scheduler.service"}) },
		"its own CA":                      func(f *Facts) { f.Old.CAFile, f.Old.CAName, f.Old.CAOrg = "/pki/ca.crt", "kubernetes-ca", "prod" },
		"systemd with a failed unit":      func(f *Facts) { f.Systemd.State = "degraded" },
		"its own card, come back":         func(f *Facts) { f.Peers[0] = Peer{Name: "m1", Address: "10.245.1.11", Machine: "a"} },
		"a full disk, full of its own":    func(f *Facts) { f.Volumes[0].Free, f.Volumes[0].Own = 2<<30, 17<<30 },
		"an older kubelet":                func(f *Facts) { f.Kubelet = "v1.33.0" },
		"the next minor release":          func(f *Facts) { f.Serving = "v1.35.4" },
		"back by one":                     func(f *Facts) { f.Serving = "v1.37.0" },
		"old control groups, old kubelet": func(f *Facts) { f.Kernel.CgroupV1, f.Kubelet = true, "v1.34.9" },
		"a kubelet that was told":         func(f *Facts) { f.Kernel.CgroupV1, f.Kernel.KubeletTakesV1 = true, true },
		"a type that nobody enforces":     func(f *Facts) { f.Kernel.SELinux, f.Programs[2].Label = false, "user_home_t" },
		"a scheduler below /opt": func(f *Facts) {
			f.Programs = append(f.Programs, Program{Path: "/opt/hactl/kube/kube-scheduler", Kubernetes: true, Version: f.Cluster.Kubernetes.Version, Label: "usr_t"})
		},
		"reserved ports":                 func(f *Facts) { f.Kernel.FirstPort, f.Kernel.ReservedPorts = 1024, "2000-11000" },
		"an empty proxy":                 func(f *Facts) { f.Systemd.Proxy = httpsProxy.MatchString(`["HTTPS_PROXY=", "LANG=C"]`) },
		"no kubelet":                     func(f *Facts) { f.Kubelet = "" },
		"half a second":                  func(f *Facts) { f.Peers[0].Skew = -500 * time.Millisecond },
		"a hostname that is no master's": func(f *Facts) { f.Hostname = "rack7" },
		"the name given, a loopback lab": func(f *Facts) {
			f.Cluster.Masters[0].Address, f.Master.Address, f.Wanted = "127.0.1.1", "127.0.1.1", "m1"
		},
		"a peer that does not tell itself": func(f *Facts) { f.Peers = append(f.Peers, Peer{Name: "m1", Address: "10.245.1.11"}) },
	}
	for name, given := range cases {
		t.Run(name, func(t *testing.T) {
			f := good(t)
			given(&f)
			if got := evaluate(&f, checks); len(got) > 0 {
				t.Errorf("found %+v", got)
			}
		})
	}
}

func TestAllFaultsAtOnce(t *testing.T) {
	f := good(t)
	f.UID, f.Systemd.BusErr, f.TokenErr = 1000, errors.New("no bus"), errors.New("no token")
	f.take(6443, "tcp", Process{})
	f.Peers[0].Skew = time.Hour
	var got []string
	for _, x := range evaluate(&f, checks) {
		got = append(got, x.Check)
	}
	if want := "Root DBus Port-6443 Token TimeSkew"; strings.Join(got, " ") != want {
		t.Errorf("found %v, want %s", got, want)
	}
}

func TestEveryFaultOfTheConfigurationIsAFinding(t *testing.T) {
	_, err := config.Parse("c.yaml", []byte("apiVersion: hactl/v1alpha1\nkind: Cluster\nname: prod\nnonsense: 1\nmasters:\n- {name: m1, address: x}\n"))
	f := good(t)
	f.Cluster, f.ConfigErr, f.Master = nil, err, config.Master{}
	got := evaluate(&f, checks)
	if len(got) != 2 || !strings.Contains(got[0].Problem+got[1].Problem, "c.yaml:4") || !strings.Contains(got[0].Problem+got[1].Problem, "masters[0].address") {
		t.Errorf("found %+v, want two faults of the file", got)
	}
}

// The names of hactl's own units are repeated here, because this package cannot import master.
func TestOwnUnitsAreTheMasters(t *testing.T) {
	units := must.Get(master.CommandLines(good(t).Cluster, "m1", layout.Layout{Root: t.TempDir()}))(t)
	if len(units) < 6 {
		t.Fatalf("only %d units", len(units))
	}
	for _, u := range units {
		if !ownUnit(systemd.FileName(u.Name)) {
			t.Errorf("%s is not known as our own", u.Name)
		}
	}
	if !ownUnit(systemd.FileName(systemd.CommandUnit + "x")) {
		t.Error("the agent's own commands are somebody else's")
	}
	for _, no := range []string{"", "hactl-etcd", "etcd.service", "kubelet.service", "session-1.scope", "podmaster.service"} {
		if ownUnit(no) {
			t.Errorf("%q counts as our own", no)
		}
	}
}

func TestSelf(t *testing.T) {
	c := good(t).Cluster
	c.Masters = append(c.Masters, config.Master{Name: "m4.example.com", Address: "10.245.1.14"})
	ip := netip.MustParseAddr
	cases := []struct {
		wanted, hostname string
		addresses        []netip.Addr
		want             string // name, or part of the error
	}{
		{"m2", "m1", []netip.Addr{ip("10.245.1.11")}, "m2"},
		{"", "m1", []netip.Addr{ip("10.245.1.13")}, "m3"},
		{"", "M2.example.com", nil, "m2"},
		{"", "m1", []netip.Addr{ip("10.245.1.12"), ip("10.245.1.13")}, "m1"},
		{"", "pc", []netip.Addr{ip("10.245.1.12"), ip("10.245.1.13")}, "the addresses of 2 masters"},
		{"", "pc", []netip.Addr{ip("127.0.0.1"), ip("fe80::1")}, "pc with no address"},
		{"", "pc", []netip.Addr{ip("::ffff:10.245.1.12")}, "m2"},
		{"x", "m1", nil, `no master "x"`},
		{"", "m4.Example.com", nil, "m4.example.com"},
	}
	for _, tc := range cases {
		m, err := Self(c, tc.wanted, tc.hostname, tc.addresses)
		got := m.Name
		if err != nil {
			got = err.Error()
		}
		if got != tc.want && (err == nil || !strings.Contains(got, tc.want)) {
			t.Errorf("%+v: got %s", tc, got)
		}
	}
}

func TestSelfOnLoopbackNeedsTheName(t *testing.T) {
	c := config.Default()
	c.Masters = []config.Master{{Name: "m1", Address: "127.0.1.1"}, {Name: "m2", Address: "127.0.1.2"}}
	if m, err := Self(c, "", "pc", nil); err == nil {
		t.Errorf("guessed %s", m.Name)
	}
}

func TestEveryCheckIsDescribed(t *testing.T) {
	page := must.ReadFile(t, "README.md")
	for _, name := range knownNames() {
		if !strings.Contains(page, "`"+strings.Replace(name, "NUMBER", "…", 1)+"`") {
			t.Errorf("README.md does not say what %s reports", name)
		}
	}
}

func TestCheckIgnore(t *testing.T) {
	if err := CheckIgnore([]string{"root", "PORT-6443", "ALL", "DiskFsync"}); err != nil {
		t.Error(err)
	}
	err := CheckIgnore([]string{"Root", "Rot", "Port-", "Port-x"})
	if err == nil {
		t.Fatal("no error")
	}
	must.Contain(t, err.Error(), `"Rot", "Port-", "Port-x"`, "all, Config, Name", "Port-NUMBER", "Swap")
	if strings.Contains(err.Error(), `"Root"`) {
		t.Errorf("names a known check: %v", err)
	}
}

func ExampleNewReport() {
	for _, f := range NewReport(Facts{Cluster: config.Default(), UID: 1000, CPUs: 2, OpenFiles: 1 << 20, Memory: 4 << 30, Systemd: Systemd{Booted: true}}, nil).Findings {
		if f.Level == Error {
			fmt.Println(f.Check + ": " + f.Problem)
		}
	}
	// Output:
	// Name: this machine,  with no address, has neither the name nor an address of a master: none
	// Root: only root can set up a master, and this is user 1000
}
