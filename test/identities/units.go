package identities

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hactl/hactl/internal/config/layout"
)

// Shell runs a bash script as root on a master and returns its output. It ends the test if the script fails.
type Shell func(script string) string

// ownKeys has the keys that each unit may read, by their names without directories. All other units have none.
var ownKeys = map[string][]string{
	"hactl-etcd":                        {"apiserver-etcd-client.key", "healthcheck-client.key", "peer.key", "server.key"},
	"kube-apiserver":                    {"apiserver-etcd-client.key", "apiserver-kubelet-client.key", "apiserver.key", "front-proxy-client.key", "sa.key"},
	"hactl-egress":                      {"apiserver.key"},
	"podmaster@kube-controller-manager": {"ca.key", "controller-manager.key", "sa.key"},
	"podmaster@kube-scheduler":          {"scheduler.key"},
}

// inside defines a function that runs a command as a unit's main process would: in its namespaces, with its user, its
// group and its capabilities. The variable "without" takes away its mounts, its user, or both.
const inside = `set -eu
pid() { systemctl show -p MainPID --value "$1"; }
inside() {
	local unit=$1 pid=$(pid $1) enter= caps as; shift
	[[ $without = *mounts* ]] || enter=-m
	[ $(readlink /proc/$pid/ns/user) = $(readlink /proc/self/ns/user) ] || [[ $without = *user* ]] || enter="$enter -U --preserve-credentials"
	caps=-all$(systemctl show -p AmbientCapabilities --value $unit | sed 's/ *cap_/,+/g')
	as="--reuid=$(awk '/^Uid/{print $2}' /proc/$pid/status) --regid=$(awk '/^Gid/{print $2}' /proc/$pid/status) --keep-groups"
	as="$as --bounding-set=$caps --inh-caps=$caps --ambient-caps=$caps"
	[[ $without != *user* ]] || as=
	setpriv --clear-groups ${enter:+nsenter -t $pid $enter} setpriv $as "$@"
}
`

// probe prints a line for each thing that it reaches. Its arguments are pairs of a unit and its process.
const probe = `use IO::Socket::UNIX;
sub text { open(my $f, "<", shift) or return ""; local $/; <$f> }
print "id $< ", text("/proc/self/status") =~ /CapEff:\s*(\w+)/, "\n";
for (map { glob "/etc/kubernetes/$_ /var/lib/hactl/checkpoints/$_" } "*", "*/*", "*/*/*") {
	print "key $_\n" if -f && text($_) =~ /PRIVATE KEY-----|GOSSIP KEY-----|client-key-data: ./;
}
print "data $_\n" for grep { open(my $f, "<", $_) } glob "/var/lib/hactl/etcd*/member/snap/db";
for (qw(/run/systemd/private /run/dbus/system_bus_socket /run/containerd/containerd.sock /run/nri/nri.sock)) {
	print "power $_\n" if IO::Socket::UNIX->new(Peer => $_);
}
$SIG{PIPE} = "IGNORE";
for (qw(/var/lib/hactl/.http/db /run/hactl/agent.sock)) {
	my $s = IO::Socket::UNIX->new(Peer => $_) or next;
	print $s "GET / HTTP/1.0\r\n\r\n" if /agent/;
	print "socket $_\n" if sysread($s, my $byte, 1);
}
while (my ($unit, $pid) = splice(@ARGV, 0, 2)) {
	print "process $unit\n" if kill(0, $pid) || readlink("/proc/$pid/root");
}`

// reached is what a probe has reached, by kind.
type reached map[string][]string

func (sh Shell) probe(unit, without string, all []string) reached {
	script := fmt.Sprintf("%swithout=%s inside %s perl -e '%s'", inside, without, unit, probe)
	for _, other := range all {
		if other != unit {
			script += fmt.Sprintf(" %[1]s $(pid %[1]s)", other)
		}
	}
	r := reached{}
	for line := range strings.Lines(sh(script)) {
		kind, what, _ := strings.Cut(strings.TrimSpace(line), " ")
		r[kind] = append(r[kind], what)
	}
	return r
}

// faults returns the kinds of things that the unit has reached, and must not.
func (r reached) faults(unit string) (kinds []string) {
	var keys []string
	for _, path := range r["key"] {
		keys = append(keys, strings.TrimPrefix(strings.TrimPrefix(path, "/etc/kubernetes/pki/"), "etcd/"))
	}
	slices.Sort(keys)
	member := unit == "hactl-etcd"
	for kind, wrong := range map[string]bool{
		"key": !slices.Equal(keys, ownKeys[unit]), "power": len(r["power"]) > 0, "process": len(r["process"]) > 0,
		"data":   len(r["data"]) > 0 && !member,
		"socket": slices.ContainsFunc(r["socket"], func(path string) bool { return !member || !strings.HasSuffix(path, "/db") }),
	} {
		if wrong {
			kinds = append(kinds, kind)
		}
	}
	slices.Sort(kinds)
	return kinds
}

// Units checks that each of the running units has a user of its own. From inside each, it then tries the others' keys and
// processes, systemd, etcd's data, and the local sockets of the member and the agent.
func Units(t *testing.T, sh Shell, units ...string) {
	t.Helper()
	all, users := append(slices.Clone(units), "hactl-agent"), map[string]string{"0": "root"}
	for _, unit := range units {
		id := strings.TrimSpace(sh(inside + `awk '/^Uid|^CapEff/{print $2}' /proc/$(pid ` + unit + `)/status | xargs`))
		uid, _, _ := strings.Cut(id, " ")
		if other, taken := users[uid]; taken {
			t.Errorf("%s has the user of %s", unit, other)
		}
		users[uid] = unit
		r := sh.probe(unit, "", all)
		if !slices.Equal(r["id"], []string{id}) {
			t.Errorf("%s has the user and the capabilities %s, and its probe %s", unit, id, r["id"])
		}
		if faults := r.faults(unit); len(faults) > 0 {
			t.Errorf("%s is wrong about %s: it reaches %v", unit, faults, r)
		}
	}
	// The mutants: each refusal is due to the unit's mounts, to its user, or to both.
	for without, want := range map[string][]string{"mounts": {"key", "power"}, "user": {"process", "socket"}, "mounts+user": {"data"}} {
		r := sh.probe("hactl-lb", without, all)
		if slices.ContainsFunc(want, func(kind string) bool { return !slices.Contains(r.faults("hactl-lb"), kind) }) {
			t.Errorf("without its %s, the balancer should be wrong about %s: it reaches %v", without, want, r)
		}
	}
}

// Addons tries to write an add-on into the etcd at address, with each key that one of the units can read or is given. Only
// those of etcd and the API server, which can change all of Kubernetes anyway, may succeed; they are the mutants.
func Addons(t *testing.T, sh Shell, dial func(ctx context.Context, network, address string) (net.Conn, error), address string, units ...string) {
	t.Helper()
	holders := map[string][]string{}
	for _, unit := range units {
		for _, key := range sh.probe(unit, "", nil)["key"] {
			holders[key] = append(holders[key], unit)
		}
		if given := strings.TrimSpace(sh(inside + "readlink /proc/$(pid " + unit + ")/fd/0")); given != "/dev/null" {
			holders[given] = append(holders[given], unit)
		}
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(sh("cat /etc/kubernetes/pki/etcd/ca.crt")))
	can, limited := map[string]bool{}, 0
	for key, who := range holders {
		both := []byte(sh(fmt.Sprintf("cat %s; cat %s.crt 2>/dev/null || true", key, strings.TrimSuffix(key, ".key"))))
		cert, err := tls.X509KeyPair(both, both)
		if err != nil {
			continue // it has no certificate
		}
		if _, err := cert.Leaf.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}); err != nil {
			continue // etcd does not know its CA
		}
		switch err := writeAddon(t.Context(), dial, address, &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{cert}}); {
		case err == nil:
			for _, unit := range who {
				can[unit] = true
			}
		case status.Code(err) == codes.PermissionDenied:
			limited++
		default:
			t.Errorf("%s: %v", key, err)
		}
	}
	if got := slices.Sorted(maps.Keys(can)); !slices.Equal(got, []string{"hactl-etcd", "kube-apiserver"}) || limited == 0 {
		t.Errorf("%s can write an add-on, and %d keys were refused; the units have %v", got, limited, holders)
	}
}

// writeAddon sends a write whose condition is never true.
func writeAddon(ctx context.Context, dial func(context.Context, string, string) (net.Conn, error), address string, conf *tls.Config) error {
	client, err := clientv3.New(clientv3.Config{
		Endpoints: []string{"https://" + address}, TLS: conf, Logger: zap.NewNop(),
		DialOptions: []grpc.DialOption{grpc.WithContextDialer(func(ctx context.Context, to string) (net.Conn, error) { return dial(ctx, "tcp", to) })},
	})
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	const key = layout.KeyAddonsWanted + "probe"
	_, err = client.Txn(ctx).If(clientv3.Compare(clientv3.Version(key), "<", 0)).Then(clientv3.OpPut(key, "")).Commit()
	return err
}
