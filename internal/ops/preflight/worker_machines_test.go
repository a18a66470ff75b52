package preflight

import (
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
)

// tree maps paths to their text. "-> TARGET" is a link, and "-" leaves the file out.
type tree map[string]string

const (
	modulesDir = "/lib/modules/6.12.0/"
	fstabUnit  = "/run/systemd/generator/dev-sda3.swap"
	gptSwap    = "E:ID_FS_TYPE=swap\nE:ID_PART_ENTRY_TYPE=0657fd6d-a4ab-43c4-84e5-0933c84b4f4f\n"
	controller = "/sys/fs/cgroup/cgroup.controllers"
)

// server is a machine on which a node works.
var server = tree{
	"/etc/os-release": "ID=debian\n", "/etc/resolv.conf": "# nameserver 127.0.0.1\nnameserver 10.0.0.1\n",
	"/etc/fstab":                 "UUID=1 / ext4 defaults 0 1\n#/dev/sda3 none swap sw 0 0\n",
	"/proc/sys/kernel/osrelease": "6.12.0\n", "/proc/modules": "", "/sys/module/nf_tables/refcnt": "1",
	modulesDir + "modules.builtin": "kernel/drivers/net/veth.ko\n",
	modulesDir + "modules.dep":     "kernel/br_netfilter.ko.xz: kernel/bridge.ko.xz\nkernel/vxlan/vxlan.ko.zst:\nkernel/overlay.ko:\nkernel/nft_compat.ko:\nkernel/nft_queue.ko:\n",
	"/proc/self/cgroup":            "0::/user.slice\n", controller: "cpuset cpu io memory pids\n",
}

func plant(t *testing.T, trees ...tree) (root string) {
	t.Helper()
	root = t.TempDir()
	for _, files := range trees {
		for path, text := range files {
			path = filepath.Join(root, path)
			_ = os.Remove(path)
			err := os.MkdirAll(filepath.Dir(path), 0o755)
			if target, link := strings.CutPrefix(text, "-> "); err == nil && link {
				err = os.Symlink(target, path)
			} else if err == nil && text != "-" {
				err = os.WriteFile(path, []byte(text), 0o644)
			}
			must.Do(t, err)
		}
	}
	return root
}

func TestMachinesAsPeopleHaveThem(t *testing.T) {
	const reserved = "kubeReserved: {memory: 1024Mi}\n"
	noModules := tree{modulesDir + "modules.dep": "-", modulesDir + "modules.builtin": "-"}
	inContainer := tree{"/run/systemd/container": "systemd-nspawn", "/proc/sys/net/bridge/bridge-nf-call-iptables": "0"}
	lacksBridge := tree{modulesDir + "modules.dep": "kernel/vxlan.ko: kernel/br_netfilter.ko\nkernel/overlay.ko:\nkernel/nft_compat.ko:\nkernel/nft_queue.ko:\n"}
	hybrid := tree{"/proc/self/cgroup": "3:pids:/\n2:memory:/\n1:cpu,cpuacct:/\n0::/\n", controller: ""}
	fstab := tree{"/etc/fstab": "/dev/sda3\tnone\tswap\tsw\t0 0\r\n"}
	generated := tree{fstabUnit: "[Unit]\nSourcePath=/etc/fstab\n", "/run/systemd/generator/swap.target.requires/dev-sda3.swap": "-> ../dev-sda3.swap"}
	zram := tree{"/run/systemd/generator/swap.target.wants/dev-zram0.swap": "-> ../dev-zram0.swap"}
	dphys := tree{"/etc/systemd/system/multi-user.target.wants/dphys-swapfile.service": "-> /lib/systemd/system/dphys-swapfile.service"}
	mask := tree{"/etc/systemd/system/swap.target": "-> /dev/null"}
	loopback := tree{"/etc/resolv.conf": "nameserver 10.0.0.1\nnameserver ::1\n"}
	fence := func(w *worker, _ *Facts) { w.cfg.Fence = true }
	memory := func(n uint64) func(*worker, *Facts) { return func(_ *worker, f *Facts) { f.Memory = n << 20 } }
	free := func(n uint64) func(*worker, *Facts) {
		return func(w *worker, _ *Facts) { w.disks[0].Free, w.disks[1].Free = n<<20, n<<20 }
	}
	for name, c := range map[string]struct {
		files       []tree
		settings    string
		change      func(*worker, *Facts)
		found, says string
	}{
		"a server": {},

		"Rocky 10":                {files: []tree{lacksBridge, {"/etc/os-release": "ID=\"rocky\"\nID_LIKE=\"rhel centos fedora\"\n"}}, found: "error Modules", says: "load br_netfilter, which pods need; dnf install kernel-modules-extra-$(uname -r)"},
		"Ubuntu":                  {files: []tree{lacksBridge, {"/etc/os-release": "ID=ubuntu\nID_LIKE=debian\n"}}, found: "error Modules", says: "linux-modules-extra-"},
		"an upgraded kernel":      {files: []tree{noModules, {"/lib/modules/6.13.0/modules.dep": "", "/proc/modules": "ext4 1 1 - Live 0x0\n"}}, found: "error Modules", says: "reboot: the running"},
		"a provider's kernel":     {files: []tree{noModules, {"/lib/modules/6.13.0/modules.dep": "", "/proc/sys/net/bridge/bridge-nf-call-iptables": "1"}}},
		"a forbidden module":      {files: []tree{{"/etc/modprobe.d/cis.conf": "install vxlan /bin/false\n"}}, found: "error Modules", says: "cis.conf"},
		"CIS level 2":             {files: []tree{{"/etc/modprobe.d/cis.conf": "install overlay /bin/true\n"}}, found: "error Modules", says: "cannot load overlay"},
		"a container":             {files: []tree{noModules, inContainer}},
		"a host without the same": {files: []tree{noModules, {"/run/systemd/container": "lxc"}}, found: "error Modules", says: "on the host"},

		"a Raspberry Pi":            {files: []tree{{controller: "cpuset cpu io pids", "/boot/firmware/cmdline.txt": "", "/boot/cmdline.txt": "moved"}}, found: "error Cgroups", says: "off: memory; add cgroup_enable=memory to the end of the line in /boot/firmware/cmdline.txt"},
		"controllers in v1":         {files: []tree{hybrid}, found: "error Cgroups", says: "cpu, memory, pids"},
		"which the kubelet may use": {files: []tree{hybrid}, change: func(w *worker, _ *Facts) { w.cfg.Cgroup1 = true }},
		"no limits":                 {files: []tree{{controller: ""}}, settings: "cgroupsPerQOS: false"},
		"v1 before the kubelet is installed": {files: []tree{hybrid}, found: "error Cgroups", says: "version 1",
			change: func(w *worker, f *Facts) { f.Kernel.CgroupV1, w.kubelet.Version = true, "" }},

		"swapoff alone":            {files: []tree{fstab, generated}, found: "error Swap", says: "returns at boot (/etc/fstab)"},
		"a new line in fstab":      {files: []tree{fstab}, found: "error Swap", says: "mask swap.target"},
		"a line that was removed":  {files: []tree{generated}},
		"its unit is masked":       {files: []tree{fstab, generated, {"/etc/systemd/system/dev-sda3.swap": "-> /dev/null"}}},
		"noauto, a removed file":   {files: []tree{{"/etc/fstab": "/dev/sda3 none swap sw,noauto\n/swap.img none swap sw\n", "/run/udev/data/b8:3": gptSwap}}},
		"zram":                     {files: []tree{zram}, found: "error Swap", says: "dev-zram0.swap"},
		"a unit":                   {files: []tree{{"/etc/systemd/system/swap.target.wants/swapfile.swap": "-> ../swapfile.swap"}}, found: "error Swap", says: "swapfile.swap"},
		"dphys-swapfile":           {files: []tree{dphys, mask}, found: "error Swap", says: "systemctl disable dphys-swapfile"},
		"a partition without line": {files: []tree{generated, {"/run/udev/data/b8:3": gptSwap}}, found: "warning Swap", says: "may return"},
		"the fix":                  {files: []tree{fstab, generated, zram, mask, {"/run/udev/data/b8:3": gptSwap}}},
		"swap is allowed":          {files: []tree{zram}, change: func(w *worker, _ *Facts) { w.cfg.Swap = true }},

		"a master with 1 GB":    {settings: reserved, change: memory(960), found: "error Memory", says: "keeps 1.1 GiB"},
		"one that only starts":  {settings: reserved, change: memory(1200), found: "error Memory"},
		"a master with 2 GB":    {settings: reserved, change: memory(1900)},
		"a worker with 1 GB":    {change: memory(960)},
		"its own reservations":  {settings: "systemReserved: {memory: 512Mi}\nevictionHard: {memory.available: 25%}", change: memory(960), found: "error Memory"},
		"a tenth is free":       {change: free(2048), found: "error DiskSpace", says: "below 3.0 GiB (imagefs.available)"},
		"no room for images":    {change: free(3200), found: "error DiskSpace"},
		"lower thresholds":      {settings: "evictionHard: {imagefs.available: 1Gi}", change: free(1800)},
		"which are merged":      {settings: "evictionHard: {imagefs.available: 1Gi}\nmergeDefaultEvictionSettings: true", change: free(1800), found: "error DiskSpace", says: "nodefs"},
		"no eviction":           {settings: "evictionHard: {imagefs.available: 0%, nodefs.available: 100%}", change: free(100)},
		"containerd's own root": {files: []tree{{"/etc/containerd/config.toml": "version = 2\nroot = \"/data/c\"\n"}}, change: free(100), found: "error DiskSpace", says: "/data/c"},

		"a local resolver":   {files: []tree{loopback, {"/run/NetworkManager/no-stub-resolv.conf": ""}}, found: "error Resolver", says: "such as /run/NetworkManager"},
		"DNS forwards":       {files: []tree{loopback}, change: func(w *worker, _ *Facts) { w.cfg.Cluster.Addons.DNS.Forward = []string{"10.0.0.1"} }},
		"another file":       {files: []tree{loopback, {"/etc/pods.conf": "nameserver 10.0.0.1"}}, settings: "resolvConf: /etc/pods.conf"},
		"an unknown cluster": {files: []tree{loopback}, change: func(w *worker, _ *Facts) { w.cfg.Cluster = nil }, found: "warning Resolver"},
		"no watchdog":        {change: fence, found: "warning Fencing", says: "softdog"},
		"a watchdog":         {files: []tree{{"/dev/watchdog0": ""}}, change: fence},
		"soft_noboot":        {files: []tree{{"/dev/watchdog0": "", "/etc/modprobe.d/dog.conf": "options softdog soft_margin=9 soft_noboot=1"}}, change: fence, found: "warning Fencing", says: "dog.conf"},
		"the same at boot":   {files: []tree{{"/dev/watchdog0": "", "/proc/cmdline": "ro softdog.soft_noboot=1"}}, change: fence, found: "warning Fencing", says: "/proc/cmdline"},
		"soft_noboot is off": {files: []tree{{"/dev/watchdog0": "", "/etc/modprobe.d/dog.conf": "options softdog soft_noboot=0\n#options softdog soft_noboot=1"}}, change: fence},
		"no name server":     {files: []tree{{"/etc/resolv.conf": ""}}, found: "warning Resolver"},

		"a public address":     {change: func(w *worker, _ *Facts) { w.cfg.Addresses = []string{"203.0.113.7"} }, found: "error Address", says: "address: 10.0.0.21, ssh: {host: 203.0.113.7}"},
		"containerd 1":         {change: func(w *worker, _ *Facts) { w.containerd = "1.7.24" }, found: "warning Runtime", says: "containerd 2"},
		"with a newer kubelet": {change: func(w *worker, _ *Facts) { w.containerd, w.kubelet.Version = "1.7.24~ds1", "v1.38.0" }, found: "error Runtime"},
	} {
		for _, joined := range []bool{false, true} {
			cfg := WorkerConfig{
				Layout: layout.Layout{Root: plant(t, append([]tree{server}, c.files...)...)}, Joined: joined, Kubelet: "kubelet",
				Prepares: true, Network: true, Cluster: config.DefaultV1(), Addresses: []string{"10.0.0.21"},
			}
			must.Do(t, yaml.Unmarshal([]byte(c.settings), &cfg.Settings))
			w, f := lookWorker(cfg), Facts{Systemd: Systemd{Booted: true}, Memory: 4 << 30, Addresses: []netip.Addr{netip.MustParseAddr("10.0.0.21")}}
			w.kubelet.Version, w.containerd = "v1.37.3", "2.2.0"
			for i := range w.disks {
				w.disks[i].Size, w.disks[i].Free = 20<<30, 10<<30
			}
			if c.change != nil {
				c.change(&w, &f)
			}
			r, found, text := &Report{}, "", ""
			r.judge(&f, w.checks(), nil)
			for _, x := range r.Findings {
				found, text = found+x.Level+" "+x.Check, x.Problem+"; "+x.Fix
			}
			if joined && !r.Ready {
				t.Errorf("%s: a running node is refused: %+v", name, r.Findings)
			}
			if !joined && (found != c.found || !strings.Contains(text, c.says)) {
				t.Errorf("%s: found %q (%s), want %q (%s)", name, found, text, c.found, c.says)
			}
		}
	}
}

func TestUnresolved(t *testing.T) {
	const (
		apt = "The following packages have unmet dependencies:\n hactl-node : Depends: containerd (>= 1.6) but it is not installable or\n" +
			"                       containerd.io (>= 1.6) but it is not installable\nE: Unable to correct problems, you have held broken packages.\n"
		dnf = "Error: \n Problem: conflicting requests\n  - nothing provides containerd >= 1.6 needed by hactl-node-1.37.3-1.x86_64 from @commandline\n"
	)
	for _, c := range []struct{ system, output, problem, fix string }{
		{"ID=\"rocky\"\nID_LIKE=\"rhel centos fedora\"", dnf, ": nothing provides containerd", "linux/centos/docker-ce.repo"},
		{"ID='rhel'\r\n", dnf, "containerd", "linux/rhel/docker-ce.repo"},
		{"ID=debian\nVERSION_CODENAME=bullseye", apt, "Depends: containerd", "linux/debian bullseye stable"},
		{"ID=linuxmint\nID_LIKE=\"ubuntu debian\"\nVERSION_CODENAME=wilma\nUBUNTU_CODENAME=noble", apt, "containerd", "linux/ubuntu noble stable"},
		{"ID=debian\nVERSION_CODENAME=\"x'; reboot\"", apt, "containerd", "see https"},
		{"ID=debian", "W: Failed to fetch http://mirror.example/InRelease  Could not resolve\n" + apt, "Could not resolve", "apt-get update"},
		{"ID=fedora", "  - nothing provides nftables needed by hactl-node", "nftables", "dnf makecache"},
		{"", "killed\n\n", "killed", "repositories"},
	} {
		if f := Unresolved(c.system, c.output); !strings.Contains(f.Problem, c.problem) || !strings.Contains(f.Fix, c.fix) {
			t.Errorf("%q: %+v", c.system, f)
		}
	}
}

// Whatever is in the machine's files, each finding has a problem and a fix.
func TestDamagedFiles(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	words := []string{"swap", "nameserver", "install", "vxlan", "127.0.0.1", "/", ".ko", ":", "=", ",", "\"", "#", "\x00", "\r", "\n", "\n", " ", " ", " "}
	for range 50 {
		damaged := tree{}
		for _, path := range []string{"/etc/fstab", "/etc/resolv.conf", "/etc/os-release", "/proc/self/cgroup", "/etc/modprobe.d/a.conf", modulesDir + "modules.dep"} {
			for range random.IntN(40) {
				damaged[path] += words[random.IntN(len(words))]
			}
		}
		w := lookWorker(WorkerConfig{Layout: layout.Layout{Root: plant(t, server, damaged)}, Network: true})
		for _, f := range evaluate(&Facts{}, w.checks()) {
			if f.Problem == "" || f.Fix == "" {
				t.Fatalf("%q: %+v", damaged, f)
			}
		}
	}
}
