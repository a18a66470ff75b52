//go:build lab

package whole

import (
	"fmt"
	"strings"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/identities"
)

// peek is a user's singleton and hook. It says how many keys for etcd it can read, also through its parents. The
// singleton also counts its starts in its own directory.
const peek = `#!/bin/sh
keys=$(cat /dev/stdin /etc/kubernetes/pki/etcd/*.key /etc/kubernetes/pki/hactl/podmaster.* /proc/$PPID/fd/0 /proc/$(cut -d' ' -f4 /proc/$PPID/stat)/fd/0 2>/dev/null |
	grep -c 'BEGIN.*PRIVATE KEY')
[ $1 = hook ] || echo >>/var/lib/podmaster/own/starts
logger -t peek-$1 "$keys keys, $(cat /var/lib/podmaster/own/starts 2>/dev/null | wc -l) starts"
[ $1 = hook ] || exec sleep infinity
`

func startWithPeek(s site) {
	s.sh("m1", "cat >/usr/local/bin/peek <<'END'\n"+peek+"END\nchmod 755 /usr/local/bin/peek")
	s.sh("m1", `(umask 077; echo secret >/root/own.conf); d=/etc/systemd/system/podmaster@own.service.d; mkdir -p $d
printf '[Service]\nLoadCredential=kubeconfig:/root/own.conf\n' >$d/override.conf`)
	s.start()
}

// lookIntoUnits shows that each unit has only its own rights, with user namespaces and without.
func lookIntoUnits(s site) {
	t := s.t
	units := strings.Fields("hactl-etcd kube-apiserver hactl-lb hactl-egress hactl-tunnel hactl-pods hactl-vip " +
		"podmaster@kube-scheduler podmaster@kube-controller-manager podmaster@own")
	sh := func(script string) string { return s.sh("m1", script) }
	s.prints("m1", "no other machine has a ready API server", "systemctl show -p StatusText hactl-pods") // the balancer has told it
	s.prints("m1", "0 keys, 1 starts", "journalctl -o cat -t peek-own")
	s.prints("m1", "0 keys", "journalctl -o cat -t peek-hook")
	identities.Units(t, sh, units...)
	for _, unit := range units { // a credential that the singleton gets as the manual says
		got := sh(fmt.Sprintf("nsenter -m -t $(systemctl show -P MainPID %s) cat /root/own.conf /run/credentials/podmaster@own.service/kubeconfig 2>/dev/null || true", unit))
		if want := map[bool]string{true: "secret"}[unit == "podmaster@own"]; strings.TrimSpace(got) != want {
			t.Errorf("of the singleton's credential, %s sees %q, want %q", unit, got, want)
		}
	}
	identities.Addons(t, sh, s.DialContext, s.Host(1).Address().String()+":2379", units...)
	users := strings.Fields(s.sh("w1", "ps -o uid= $(systemctl show -P MainPID hactl-lb hactl-tunnel hactl-pods) | sort -un"))
	if len(users) != 3 || users[0] == "0" {
		t.Errorf("the worker's balancer, hactl-tunnel and hactl-pods have the users %s", users)
	}

	t.Log("root can listen behind the member, as the agent does if there are other masters")
	sh(fmt.Sprintf("perl -MIO::Socket::INET -e 'IO::Socket::INET->new(LocalPort => %d, Listen => 1, ReuseAddr => 1, ReusePort => 1) or die $!'", config.EtcdLocalPort))

	t.Log("podmaster follows new keys, and releases its lock after its death")
	s.hactl("m1", "cert", "renew", "--new-keys", "hactl/podmaster")
	sh("kill -KILL $(systemctl show -P MainPID podmaster@own)")
	s.prints("m1", "0 keys, 2 starts", "journalctl -o cat -t peek-own")
	if log := sh("journalctl -o cat -u podmaster@own"); strings.Contains(log, "__stopped:") || strings.Contains(log, "was replaced") {
		t.Errorf("it has not:\n%s", log)
	}

	t.Log("without user namespaces, and after a restore, which sets keys and data aside")
	sh("echo 0 >/run/none; mount --bind /run/none /proc/sys/user/max_user_namespaces")
	s.hactl("m1", "backup", "save", "/root/prod.age")
	sh("mkdir -m 0 /etc/kubernetes/pki.before-restore-1; cp /etc/kubernetes/pki/ca.key /etc/kubernetes/pki.before-restore-1")
	s.hactl("m1", "restore", "--yes", "--skip-test-restore", "/root/prod.age")
	sh("ls /var/lib/hactl/etcd.before-restore-*/member/snap/db")
	s.await()
	identities.Units(t, sh, units...)
	sh("umount /proc/sys/user/max_user_namespaces")
}
