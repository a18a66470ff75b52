package preflight

import (
	"slices"
	"testing"
)

func TestKernels(t *testing.T) {
	hardened := plant(t, tree{
		"proc/sys/kernel/osrelease":                 "5.14.0-427.el9\n",
		"proc/sys/user/max_user_namespaces":         "0\n",
		"proc/sys/net/ipv4/ip_local_port_range":     "1024\t65000\n",
		"proc/sys/net/ipv4/ip_local_reserved_ports": "6443\n",
		"proc/mounts":            "tmpfs /sys/fs/cgroup tmpfs ro 0 0\ncgroup2 /sys/fs/cgroup/unified cgroup2 rw 0 0\n",
		"sys/fs/selinux/enforce": "1",
	})
	want := Kernel{Release: "5.14.0-427.el9", NoUserNamespaces: true, CgroupV1: true, SELinux: true, FirstPort: 1024, LastPort: 65000, ReservedPorts: "6443"}
	if got := lookKernel(hardened); got != want {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
	usual := plant(t, tree{
		"proc/sys/kernel/osrelease":                 "6.1.0",
		"proc/sys/user/max_user_namespaces":         "95000\n",
		"proc/sys/net/ipv4/ip_local_port_range":     "32768\t60999\n",
		"proc/sys/net/ipv4/ip_local_reserved_ports": "\n",
		"proc/mounts":                 "cgroup2 /sys/fs/cgroup cgroup2 rw,nosuid 0 0\n",
		"var/lib/kubelet/config.yaml": "kind: KubeletConfiguration\nfailCgroupV1: false\n",
	})
	want = Kernel{Release: "6.1.0", KubeletTakesV1: true, FirstPort: 32768, LastPort: 60999}
	if got := lookKernel(usual); got != want {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func TestThisKernelHasPidfd(t *testing.T) {
	if lacksPidfd() {
		t.Error("it says that pidfd_open is missing, without which most of hactl's tests fail")
	}
}

func TestMountOf(t *testing.T) {
	mounts := readMounts(plant(t, tree{"proc/mounts": `/dev/a / ext4 rw 0 0
/dev/b /opt ext4 rw,nosuid,noexec 0 0
/dev/c /opt/my\040kube ext4 rw 0 0
/dev/d /srv ext4 rw 0 0
tmpfs /srv tmpfs rw,noexec 0 0
`}))
	for path, want := range map[string]string{
		"/usr/bin/hactl": "/", "/opt/hactl/kube": "/opt noexec", "/opt": "/opt noexec", "/optional/x": "/",
		"/opt/my kube/x": "/opt/my kube", "/srv/x": "/srv noexec",
	} {
		m := mountOf(mounts, path)
		got := m.Dir
		if slices.Contains(m.Options, "noexec") {
			got += " noexec"
		}
		if got != want {
			t.Errorf("%s is on %q, want %q", path, got, want)
		}
	}
}

func TestSELinuxType(t *testing.T) {
	for context, want := range map[string]string{
		"unconfined_u:object_r:user_home_t:s0\x00": "user_home_t", "system_u:object_r:bin_t:s0:c1,c2": "bin_t", "": "", "x": "",
	} {
		if got := selinuxType(context); got != want {
			t.Errorf("%q: %q, want %q", context, got, want)
		}
	}
}

func TestRanges(t *testing.T) {
	if got := formatRanges([]int{6444, 2379, 6443, 2380, 2381, 9443}); got != "2379-2381,6443-6444,9443" {
		t.Errorf("got %s", got)
	}
	if got := parseRanges("2379-2381, 9443,x,5-y"); !slices.Equal(got, [][2]int{{2379, 2381}, {9443, 9443}}) {
		t.Errorf("got %v", got)
	}
}
