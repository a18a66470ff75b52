//go:build faults

package pods

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netns"

	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

const (
	nodeEnv    = "HACTL_PODS_TEST_NODE"    // the process is a test in a network namespace of its own
	daemonEnv  = "HACTL_PODS_TEST_DAEMON"  // it is the unit: "SERVICE PODS RESTART-WITHIN ADMIN-SOCKET"
	sendersEnv = "HACTL_PODS_TEST_SENDERS" // the unit's VXLANSenders
	waitLimit  = time.Minute
)

var balancerAt = netip.MustParseAddrPort("127.0.0.1:6443")

func TestMain(m *testing.M) {
	if args := strings.Fields(os.Getenv(daemonEnv)); len(args) > 0 {
		ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
		defer stop()
		within, _ := time.ParseDuration(args[2])
		Run(ctx, Config{
			Service: netip.MustParseAddrPort(args[0]), To: balancerAt, Admin: lb.NewClient(args[3]), Logger: slog.Default(), RestartWithin: within,
			VXLANSenders: os.Getenv(sendersEnv), rereadEvery: time.Hour,
			From: []netip.Prefix{netip.MustParsePrefix(args[1]), netip.MustParsePrefix("10.250.0.0/16"), netip.MustParsePrefix("fd00:250::/64")},
		})
		return
	}
	m.Run()
}

// isNode reports whether the test has a network namespace of its own. If not, it runs it again in one.
func isNode(t *testing.T) bool {
	if os.Getenv(nodeEnv) != "" {
		return true
	}
	t.Parallel()
	cmd := exec.Command("/proc/self/exe", "-test.v", "-test.run=^"+strings.ReplaceAll(t.Name(), "/", "$/^")+"$")
	cmd.Env = append(os.Environ(), nodeEnv+"=1", "PATH="+os.Getenv("PATH")+":/usr/sbin:/sbin")
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
		Pdeathsig:   syscall.SIGKILL,
	}
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
		t.Fatalf("%v (it needs user namespaces, iproute2 and nftables):\n%s", err, out)
	}
	return false
}

// node is a machine with a pod on a bridge, and a network with the API servers m1 and m2. Its kube-proxy
// knows only m2. Every server greets with its name, and then echoes.
type node struct {
	*testing.T
	names          *strings.Replacer // for $IP, $M1 and so on, in the family under test
	self, pod, lan *link             // only their namespaces
	balancer       net.Listener
	status         atomic.Pointer[lb.Status] // nil: the balancer's admin API fails
	admin          string
	daemon         *exec.Cmd
	settings       string        // the daemon's PODS and RESTART-WITHIN
	systemd        *net.UnixConn // its NOTIFY_SOCKET
	stored         *os.File      // what it has last deposited there
}

// Without nodad, an IPv6 address is tentative until the kernel's work queue has run, also if accept_dad is 0.
var families = map[string][]string{
	"IPv4": {
		"$IP", "ip", "$SERVICE", "10.96.0.1", "$PODS", "10.244.0.0/16", "$POD", "10.244.0.2", "$BRIDGE", "10.244.0.1",
		"$NODE", "192.0.2.21", "$M1", "192.0.2.11", "$M2", "192.0.2.12", "$OTHER", "192.0.2.22", "$BITS", "24", "$NODAD", "", "[", "", "]", "",
	},
	"IPv6": {
		"$IP", "ip6", "$SERVICE", "fd00:96::1", "$PODS", "fd00:244::/56", "$POD", "fd00:244::2", "$BRIDGE", "fd00:244::1",
		"$NODE", "2001:db8::21", "$M1", "2001:db8::11", "$M2", "2001:db8::12", "$OTHER", "2001:db8::22", "$BITS", "64 nodad", "$NODAD", "nodad",
	},
}

const kubeProxy = `nft -f - <<END
table $IP kube-proxy {
	chain pre { type nat hook prerouting priority -100; $IP daddr $SERVICE tcp dport 443 dnat to [$M2]:6444; }
	chain out { type nat hook output priority -100; $IP daddr $SERVICE tcp dport 443 dnat to [$M2]:6444; }
	chain post { type nat hook postrouting priority 100; $IP saddr $PODS $IP daddr != $PODS masquerade; }
	chain forward { type filter hook forward priority 0; ct state invalid drop; }
}
END`

// onNodes runs a test for each family.
func onNodes(t *testing.T, test func(*node)) {
	if os.Getenv(nodeEnv) == "" {
		t.Parallel()
	}
	for family, names := range families {
		t.Run(family, func(t *testing.T) {
			if isNode(t) {
				test(newNode(t, names))
			}
		})
	}
}

func newNode(t *testing.T, names []string) *node {
	n := &node{T: t, names: strings.NewReplacer(names...), self: &link{}, pod: &link{}, lan: &link{}, admin: filepath.Join(t.TempDir(), "s")}
	must.Do(n.T, onThread(func() (err error) { n.self.inside, err = netns.Get(); return err }))
	for peer, l := range map[string]*link{"pod": n.pod, "lan": n.lan} {
		must.Do(n.T, onThread(func() (err error) { l.inside, err = netns.New(); return err }))
		n.sh(l, "echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad")
		n.sh(n.self, fmt.Sprintf("echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad; ip link add %s up type veth peer name eth0 netns /proc/%d/fd/%d", peer, os.Getpid(), l.inside))
	}
	const up = "ip link set lo up; ip link set eth0 up; "
	n.sh(n.pod, up+"ip addr add $POD/$BITS dev eth0; ip route add default via $BRIDGE")
	n.sh(n.lan, up+"ip addr add $M1/$BITS dev eth0; ip addr add $M2/$BITS dev eth0; ip route add default via $NODE")
	n.sh(n.self, `ip link set lo up; ip link add cni0 up type bridge; ip link set pod master cni0
		ip addr add $BRIDGE/$BITS dev cni0; ip addr add $NODE/$BITS dev lan; ip route add default via $M1
		cd /proc/sys/net; echo 1 | tee ipv4/ip_forward ipv6/conf/all/forwarding ipv4/conf/all/rp_filter
		`+kubeProxy)
	n.awaitLinks(n.self, n.pod, n.lan)
	n.greet(n.lan, "[$M1]:6444", "m1")
	n.greet(n.lan, "[$M2]:6444", "m2")
	n.balancer = n.greet(n.self, balancerAt.String(), "balancer")
	admin, err := net.Listen("unix", n.admin)
	must.Do(n.T, err)
	go http.Serve(admin, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if s := n.status.Load(); s != nil {
			_ = json.NewEncoder(w).Encode(s)
		}
	}))
	n.settings = "$PODS 1h"
	n.systemd, err = net.ListenUnixgram("unixgram", &net.UnixAddr{Name: "@systemd"}) // abstract, so in this namespace
	must.Do(n.T, err)
	n.usable("$NODE", "$M1", "$M2") // as on a master
	return n
}

func (n *node) sh(where *link, script string) string {
	n.Helper()
	var out []byte
	if err := where.within(func() (err error) {
		out, err = exec.Command("sh", "-ec", n.names.Replace(script)).CombinedOutput()
		return err
	}); err != nil {
		n.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// awaitLinks waits for what the kernel does in the background: it activates an interface after the carrier has come,
// and only then adds the local routes of IPv6 addresses, also with nodad. A datagram that comes earlier is lost.
func (n *node) awaitLinks(all ...*link) {
	n.Helper()
	for _, l := range all {
		testwait.For(n, "interfaces and addresses to work", waitLimit, func() error {
			if pending := n.sh(l, `for kind in veth bridge; do ip -br link show type $kind | awk '$2 != "UP"'; done
				ip -6 -o addr | awk -F '[ /]+' '{print $4}' | while read a; do ip -6 route show table local $a | grep -q . || echo $a; done`); pending != "" {
				return errors.New(pending)
			}
			return nil
		})
	}
}

func (n *node) usable(addresses ...string) {
	s := &lb.Status{}
	for _, a := range addresses {
		s.Backends = append(s.Backends, lb.BackendStatus{Address: n.names.Replace("[" + a + "]:6444"), Usable: true})
	}
	n.status.Store(s)
}

// greet starts a server. It resets a connection on which it reads "reset".
func (n *node) greet(where *link, address, name string) (ln net.Listener) {
	must.Do(n.T, where.within(func() (err error) { ln, err = net.Listen("tcp", n.names.Replace(address)); return err }))
	go func() {
		for c, err := ln.Accept(); err == nil; c, err = ln.Accept() {
			go func() {
				defer c.Close()
				fmt.Fprintln(c, name)
				for lines := bufio.NewScanner(c); lines.Scan(); fmt.Fprintln(c, lines.Text()) {
					if lines.Text() == "reset" {
						_ = c.(*net.TCPConn).SetLinger(0)
						return
					}
				}
			}()
		}
	}()
	return ln
}

// start starts the unit, and waits until it diverts.
func (n *node) start() {
	n.Helper()
	cmd := exec.Command("sh", "-c", fmt.Sprintf("LISTEN_PID=$$ exec /proc/%d/exe", os.Getpid()))
	cmd.Env = append(os.Environ(), n.names.Replace(daemonEnv+"=[$SERVICE]:443 "+n.settings+" ")+n.admin, "NOTIFY_SOCKET=@systemd")
	if n.stored != nil {
		cmd.Env, cmd.ExtraFiles = append(cmd.Env, "LISTEN_FDS=1"), []*os.File{n.stored}
	}
	cmd.Stderr = os.Stderr
	must.Do(n.T, cmd.Start())
	n.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	n.daemon = cmd
	n.notified("STATUS=through the balancer")
	n.addresses("$M1")
}

// notified waits for a message to systemd, and returns its control message.
func (n *node) notified(words string) []byte {
	n.Helper()
	must.Do(n.T, n.systemd.SetDeadline(time.Now().Add(waitLimit)))
	for text, control := make([]byte, 4096), make([]byte, 64); ; {
		size, controlSize, _, _, err := n.systemd.ReadMsgUnix(text, control)
		if err != nil {
			n.Fatalf("no %s: %v", words, err)
		}
		if strings.Contains(string(text[:size]), words) {
			return control[:controlSize]
		}
	}
}

// suspend is the first half of systemctl restart.
func (n *node) suspend() {
	n.Helper()
	must.Do(n.T, n.daemon.Process.Signal(syscall.SIGUSR2))
	messages := must.Get(syscall.ParseSocketControlMessage(n.notified("FDSTORE=1")))(n.T)
	fds := must.Get(syscall.ParseUnixRights(&messages[0]))(n.T)
	n.stored = os.NewFile(uintptr(fds[0]), "parcel")
	must.Do(n.T, n.daemon.Wait())
}

// addresses waits until new connections are addressed to a server.
func (n *node) addresses(server string) {
	n.Helper()
	testwait.For(n, "a rule for "+server, waitLimit, func() error {
		if rules := n.sh(n.self, "nft list chain $IP hactl-pods nat-output 2>&1 || true"); !strings.Contains(rules, n.names.Replace("dnat to ["+server+"]:6444")) {
			return errors.New(rules)
		}
		return nil
	})
}

// connect connects to the Service.
func (n *node) connect(ctx context.Context, from *link) (c *net.TCPConn, err error) {
	if err = from.within(func() error {
		conn, err := (&net.Dialer{Timeout: waitLimit, KeepAlive: -1}).DialContext(ctx, "tcp", n.names.Replace("[$SERVICE]:443"))
		c, _ = conn.(*net.TCPConn)
		return err
	}); err != nil {
		return nil, err
	}
	n.Cleanup(func() { _ = c.Close() })
	return c, c.SetDeadline(time.Now().Add(waitLimit))
}

// dial is like connect, and also returns who has greeted.
func (n *node) dial(ctx context.Context, from *link) (c *net.TCPConn, who string, err error) {
	if c, err = n.connect(ctx, from); err == nil {
		_, err = fmt.Fscanln(c, &who)
	}
	return c, who, err
}

// reaches returns a new connection, which the named server must answer.
func (n *node) reaches(from *link, want string) *net.TCPConn {
	n.Helper()
	c, who, err := n.dial(n.Context(), from)
	if err != nil || who != want {
		n.Fatalf("reached %q, want %s: %v\n%s", who, want, err, n.sh(n.self, "nft list ruleset"))
	}
	return c
}

// soonReaches is like reaches, after as many attempts as it takes.
func (n *node) soonReaches(want string) {
	n.Helper()
	testwait.For(n, "a connection to "+want, waitLimit, func() error {
		_, who, err := n.dial(n.Context(), n.pod)
		if err == nil && who != want {
			err = errors.New(who)
		}
		return err
	})
}

func (n *node) echoes(c net.Conn) {
	n.Helper()
	must.Do(n.T, c.SetDeadline(time.Now().Add(waitLimit)))
	text := strings.Repeat("x", 40_000) + "\n"
	fmt.Fprint(c, text)
	must.Get(io.ReadFull(c, make([]byte, len(text))))(n.T)
}

func (n *node) isReset(c net.Conn) {
	n.Helper()
	must.Do(n.T, c.SetDeadline(time.Now().Add(waitLimit)))
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		n.Fatalf("%v, want a reset", err)
	}
}
