//go:build lab

package kubeadm

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/hostcluster"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/informer"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/node"
	"github.com/hactl/hactl/test/testwait"
	"github.com/hactl/hactl/test/whole"
)

// story is a cluster in use.
type story struct {
	*clients
	informer *informer.Informer
	pods     string // the application's containers at the beginning
	files    string // of kubeadm, at the beginning
	scaled   int
	visits   string // the visitor's log so far
	addons   string // the containers of kube-proxy and CoreDNS at the beginning; empty: the visitor is not judged
}

// tell goes on after a failed check, but not after a part that could not be finished.
func (s *story) tell(t *testing.T, parts []part) {
	for _, part := range parts {
		finished := false
		ok := t.Run(part.name, func(t *testing.T) {
			t.Log("from", time.Now().Format(clock))
			part.do(t)
			finished = true
			s.intact(t)
			s.powerCuts.Store(false)
		})
		if !ok {
			t.Log(s.diagnosis())
		}
		if !finished {
			return
		}
	}
}

type part struct {
	name string
	do   func(*testing.T)
}

const (
	oldConf = "/root/admin.conf" // on the worker
	planned = "/root/cluster.yaml"
)

// keepVariable keeps the lab of a failed test, if it is set.
const keepVariable = "HACTL_LAB_KEEP"

func begin(t *testing.T, o Options, masters []string, spares ...string) *story {
	ctx, program := t.Context(), informer.Program(t)
	o.Detach = os.Getenv(keepVariable) != ""
	dir := must.Get(os.MkdirTemp("", "hactl-kubeadm-"))(t)
	c, err := Boot(ctx, dir, o, masters, []string{"w1"}, spares)
	if err != nil {
		t.Fatal(err, os.RemoveAll(dir))
	}
	t.Cleanup(func() {
		if o.Detach && t.Failed() {
			t.Logf("the lab stays: go run ./test/hosts/cmd/lab --lab %s exec m1 -- sh; end it with down, and remove %s", c.Name(), dir)
			return
		}
		must.Do(t, errors.Join(c.Down(context.WithoutCancel(ctx)), os.RemoveAll(dir)))
	})
	s := &story{clients: &clients{Cluster: c}}
	if err := c.Start(ctx, dir); err != nil {
		t.Fatal(err, s.diagnosis())
	}
	conf := must.Get(c.Host(1).ReadFile(ctx, "/etc/kubernetes/admin.conf"))(t)
	must.Do(t, errors.Join(c.Write(ctx, "w1", oldConf, string(conf), 0o600), c.Host(len(masters)+1).CopyTo(ctx, program, "/root/informer")))
	s.tls = must.Get(c.TLS(ctx, "admin.conf"))(t)
	s.kubectl(t, "create", "deployment", "app", "--image="+node.ImageName, "--replicas=2", "--", "/podwork", "serve", ":8080")
	s.kubectl(t, "create", "deployment", "later", "--image="+node.ImageName, "--replicas=0")
	s.kubectl(t, "create", "secret", "generic", "old", "--from-literal=a=b")
	s.kubectl(t, "rollout", "status", "deployment/app")
	s.staticPods(t, 4*len(s.Masters))
	s.pods, s.files = s.containers(t), s.kubeadmsFiles(t)
	cmd := must.Get(c.Command(context.WithoutCancel(ctx), "w1", "/root/informer", oldConf))(t) // it ends in a cleanup
	s.informer = informer.Start(t, cmd)
	var running sync.WaitGroup
	running.Go(func() { s.run(ctx) })
	t.Cleanup(running.Wait)
	return s
}

// sh runs a script on a host.
func (s *story) sh(t *testing.T, host, script string) string {
	t.Helper()
	out, err := s.Exec(t.Context(), host, "sh", "-ec", script)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return out
}

// kubectl runs on the worker, with the kubeconfig from before.
func (s *story) kubectl(t *testing.T, args ...string) string {
	t.Helper()
	return must.Get(s.tryKubectl(t, args...))(t)
}

func (s *story) tryKubectl(t *testing.T, args ...string) (string, error) {
	return s.Exec(t.Context(), "w1", append([]string{hostcluster.Kubectl, "--kubeconfig", oldConf}, args...)...)
}

func (s *story) containers(t *testing.T) string {
	return s.kubectl(t, "get", "pods", "-l", "app=app", "-o", "jsonpath={.items[*].status.containerStatuses[*]['containerID','restartCount']}")
}

// kubeadmsFiles returns the checksums of everything in the masters' /etc/kubernetes, and kubeadm's ConfigMap.
func (s *story) kubeadmsFiles(t *testing.T) (all string) {
	for _, m := range s.Masters {
		all += s.sh(t, m, "find /etc/kubernetes -type f -size +0 | sort | xargs sha256sum")
	}
	return all + s.kubectl(t, "get", "-n", "kube-system", "configmap/kubeadm-config", "-o", "jsonpath={.data}")
}

func (s *story) staticPods(t *testing.T, want int) {
	t.Helper()
	testwait.For(t, "the static pods", 2*time.Minute, func() error {
		out, err := s.tryKubectl(t, "get", "pods", "-n", "kube-system", "-l", "!k8s-app,!job-name", "--no-headers")
		if err == nil && (strings.Count(out, "\n") != want || strings.Count(out, " 1/1 ") != want) {
			return errors.New(out)
		}
		return err
	})
}

// refused expects hactl to end with that code, and to say why.
func (s *story) refused(t *testing.T, host, why string, args ...string) {
	t.Helper()
	_, err := s.Hactl(t.Context(), host, args...)
	if failed := (*hosts.ExecError)(nil); !errors.As(err, &failed) || failed.Code != exitcode.Refused || !strings.Contains(failed.Stderr, why) {
		t.Errorf("hactl %s: want a refusal because of %q, got %v", args, why, err)
	}
}

func (s *story) plan(t *testing.T) {
	s.sh(t, "m2", "sed 's/name: kube-scheduler/name: copy/; s/image: .*/image: none/' /etc/kubernetes/manifests/kube-scheduler.yaml | grep -v tier: >/etc/kubernetes/manifests/z.bak")
	s.refused(t, "m2", "z.bak is a second manifest", "adopt", "plan")
	s.sh(t, "m2", "rm /etc/kubernetes/manifests/z.bak")
	lift := s.drop(t, "m2", "input", "9443")
	s.refused(t, "m1", s.Host(2).Address().String()+":9443: no answer", "adopt", "plan")
	lift()
	t.Log(s.sh(t, "m1", hostcluster.Hactl+" adopt plan 2>&1 >"+planned+"; cat "+planned))
	text := s.sh(t, "m1", "cat "+planned)
	for _, m := range s.Masters {
		if got := s.sh(t, m, hostcluster.Hactl+" adopt plan"); got != text {
			t.Errorf("%s plans something else:\n%s", m, got)
		}
		must.Do(t, s.Write(t.Context(), m, planned, text, 0o644))
	}
	s.sh(t, "m1", "sed '/kubelet-certificate-authority/d' "+planned+" >/root/edited.yaml")
	s.refused(t, "m1", "kubelet-certificate-authority", "adopt", "apply", "-f", "/root/edited.yaml")
	s.sh(t, "m1", hostcluster.Hactl+" adopt apply --dry-run -f "+planned+"; test ! -e /var/lib/hactl-adopt")
	s.refused(t, "m1", "has not taken", "adopt", "commit")
	if got := s.kubeadmsFiles(t); got != s.files {
		t.Errorf("something has changed:\n%s\nwas:\n%s", got, s.files)
	}
}

// These may stand among the steps of adopt.
const (
	powerCut  = "power cut" // of the victim
	recovered = "recovered" // from here on, clients must not be disrupted again
)

// adopt runs a command on all masters. On the victim it is first killed after each of the steps.
func (s *story) adopt(t *testing.T, command string, steps ...string) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	argv := []string{hostcluster.Hactl, "adopt", command, "--timeout=20m"}
	victim := "m2"
	if command == "apply" {
		argv = append(argv, "-f", planned)
	} else if slices.Contains(steps, powerCut) {
		victim = s.firstToReturn(t)
	}
	must.Do(t, s.Each(s.Masters, func(h *hosts.Host) (err error) {
		if h.Name() == victim {
			err = s.interrupt(ctx, t, h, argv, steps...)
		}
		if err == nil {
			_, err = runUntil(ctx, t, h, argv, "")
		}
		if err != nil {
			cancel()
		}
		return err
	}))
	s.awaitWrite(t) // HAProxy has to notice that a single master is back
}

// interrupt runs a command once for each step, after which it is killed.
func (s *story) interrupt(ctx context.Context, t *testing.T, h *hosts.Host, argv []string, steps ...string) error {
	for _, step := range steps {
		switch step {
		case powerCut:
			if err := s.reboot(ctx, h); err != nil {
				return err
			}
		case recovered:
			s.powerCuts.Store(false)
		default:
			if out, err := runUntil(ctx, t, h, argv, step+":done"); !strings.Contains(out, "killed at "+step+":done") {
				return fmt.Errorf("it was not killed after %s: %w", step, err)
			}
		}
	}
	return nil
}

func runUntil(ctx context.Context, t *testing.T, h *hosts.Host, argv []string, kill string) (string, error) {
	began := time.Now()
	out, err := h.Exec(ctx, append([]string{"sh", "-c", `HACTL_TEST_KILL_AT=$0 "$@" 2>&1`, kill}, argv...)...)
	t.Logf("%s, from %s:\n%s", h.Name(), began.Format(clock), out)
	return out, err
}

func (s *story) reboot(ctx context.Context, h *hosts.Host) error {
	s.powerCuts.Store(true)
	return errors.Join(h.PowerOff(ctx), h.PowerOn(ctx))
}

// firstToReturn is the master whose undo downgrades etcd.
func (s *story) firstToReturn(t *testing.T) string {
	return s.Masters[slices.IndexFunc(s.Masters, func(m string) bool {
		return strings.Contains(s.sh(t, m, "cat /var/lib/hactl-adopt/before.json"), `"last":true`)
	})]
}

func (s *story) healthy(t *testing.T) {
	t.Helper()
	t.Run("hactl status", func(t *testing.T) {
		testwait.For(t, "health", time.Minute, func() error { _, err := s.Report(t.Context(), "m1"); return err })
	})
}

// oneManager expects a single controller manager.
func (s *story) oneManager(t *testing.T, flag string) {
	t.Helper()
	all := ""
	for _, m := range s.Masters {
		all += s.sh(t, m, "ps -eo args | grep '^[^ ]*kube-controller-manager ' || true")
	}
	if strings.Count(all, "\n") != 1 || !strings.Contains(all, flag) {
		t.Errorf("want one controller manager, with %s:\n%s", flag, all)
	}
}

func (s *story) adopted(t *testing.T) {
	defer s.healthy(t)
	s.staticPods(t, 0)
	s.oneManager(t, "--leader-elect=true")
	s.refused(t, "m1", "hactl adopt commit", "secrets", "rotate", "--yes")
	secret := fmt.Sprint("new", s.scaled)
	s.kubectl(t, "create", "secret", "generic", secret, "--from-literal=a=b")
	s.audited(t, secret)
	s.secretsAre(t, plain)
	s.serviceLeadsTo(t, 6444)
	// As kubeadm join does.
	s.sh(t, "w1", "curl -fsk https://"+Endpoint+"/api/v1/namespaces/kube-public/configmaps/cluster-info")
	s.everyAddressServes(t)
	if s.Complete {
		s.onDisk(t, "hactl/etcd")
		s.hidden(t)
		s.proxied(t)
	}
}

func (s *story) auditDir() string {
	if s.Audit {
		return auditDir
	}
	return "/var/log/hactl"
}

// audited expects a new Secret in an audit log. It leaves a rotated log that belongs to one of systemd's users.
func (s *story) audited(t *testing.T, secret string) {
	t.Helper()
	testwait.For(t, "the audit log", time.Minute, func() error {
		if !slices.ContainsFunc(s.Masters, func(m string) bool {
			_, err := s.Exec(t.Context(), m, "grep", "-qF", `"name":"`+secret+`"`, s.auditDir()+"/audit.log")
			return err == nil
		}) {
			return errors.New("none has " + secret)
		}
		return nil
	})
	s.sh(t, "m1", "install -m 600 -o 61184 -g 61184 /dev/null "+s.auditDir()+"/audit-$(date +%FT%H-%M-%S).000.log")
}

func (s *story) returned(t *testing.T) {
	s.refused(t, "m1", "kubeadm runs this master", "reset", "--yes")
	s.staticPods(t, 4*len(s.Masters))
	if got := s.kubeadmsFiles(t); got != s.files {
		t.Errorf("kubeadm has:\n%s\nit had:\n%s", got, s.files)
	}
	for _, m := range s.Masters {
		if left := s.sh(t, m, "find /etc/systemd/system /var/lib "+disk+" -maxdepth 2 -name '*hactl*' ! -name '*.undone'; pgrep -a 'hactl|podmaster' || true"); left != "" {
			t.Errorf("left on %s:\n%s", m, left)
		}
		if theirs := s.sh(t, m, "find /var/lib/etcd/ /etc/kubernetes "+s.auditDir()+" -ignore_readdir_race ! '(' -uid 0 -gid 0 ')' -ls"); theirs != "" {
			t.Errorf("not root's on %s:\n%s", m, theirs)
		}
	}
	s.serviceLeadsTo(t, 6443)
	s.everyAddressServes(t)
	argv := []string{"kubeadm", "upgrade", "plan", s.Version}
	if s.Complete {
		s.onDisk(t, "etcd")
	} else {
		argv = append(argv, "--ignore-preflight-errors=CoreDNSUnsupportedPlugins,CoreDNSMigration")
	}
	if out, err := s.Exec(t.Context(), "m1", argv...); err != nil || !strings.Contains(out, "Cluster version: ") {
		t.Errorf("%v\n%s", err, out)
	}
}

func (s *story) serviceLeadsTo(t *testing.T, port int) {
	t.Helper()
	if got := s.kubectl(t, "get", "endpointslice/kubernetes", "-o", "jsonpath={.ports[*].port}"); got != fmt.Sprint(port) {
		t.Errorf("the kubernetes Service leads to port %s, want %d", got, port)
	}
}

func (s *story) isCommitted(t *testing.T) {
	defer s.healthy(t)
	s.oneManager(t, "--leader-elect=false")
	s.secretsAre(t, encrypted)
	s.everyAddressServes(t)
	s.sh(t, "m1", "cmp "+planned+" "+whole.ConfigFile+`; test -z "$(ls /etc/hactl/cluster.yaml.d)"`)
	// It is a cluster like any other.
	for _, args := range [][]string{{"bootstrap"}, {"backup", "save"}} {
		if _, err := s.Hactl(t.Context(), "m1", args...); err != nil {
			t.Error(err)
		}
	}
}

// How a Secret begins in etcd.
const (
	plain     = "k8s\x00"
	encrypted = "k8s:enc:secretbox:"
)

func (s *story) secretsAre(t *testing.T, prefix string) {
	t.Helper()
	read := func(name string) []byte { return []byte(s.sh(t, "m1", "cat /etc/kubernetes/pki/etcd/"+name)) }
	conf := must.Get(pki.Kubeconfig{CA: read("ca.crt"), Cert: read("healthcheck-client.crt"), Key: read("healthcheck-client.key")}.TLS())(t)
	dial := grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) { return s.DialContext(ctx, "tcp", address) })
	etcd := must.Get(clientv3.New(clientv3.Config{Endpoints: []string{"https://" + s.Host(1).Address().String() + ":2379"}, TLS: conf, DialOptions: []grpc.DialOption{dial}}))(t)
	defer etcd.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	all, err := etcd.Get(ctx, "/registry/secrets/", clientv3.WithPrefix())
	if err != nil || len(all.Kvs) < 2 {
		t.Errorf("the Secrets in etcd: %v, %v", all, err)
		return
	}
	for _, kv := range all.Kvs {
		if !strings.HasPrefix(string(kv.Value), prefix) {
			t.Errorf("%s begins with %.20q, want %q", kv.Key, kv.Value, prefix)
		}
	}
}

// intact checks what must hold after every part.
func (s *story) intact(t *testing.T) {
	s.scaled++ // it takes a controller manager and a scheduler
	s.kubectl(t, "scale", "deployment/later", fmt.Sprint("--replicas=", s.scaled))
	s.kubectl(t, "rollout", "status", "deployment/later", "--timeout=2m")
	s.awaitWrite(t)
	written := s.report(t)
	have := strings.Fields(s.kubectl(t, "get", "configmaps", "-o", "jsonpath={.items[*].metadata.name}"))
	if lost := slices.DeleteFunc(slices.Clone(written), func(name string) bool { return slices.Contains(have, name) }); len(lost) > 0 || len(written) == 0 {
		t.Errorf("of %d acknowledged writes, these are lost: %v", len(written), lost)
	}
	s.informer.Knows(t, written)
	if got := s.containers(t); got != s.pods || !strings.Contains(got, "containerd://") {
		t.Errorf("the application's containers are %s, and were %s", got, s.pods)
	}
	s.kubectl(t, "get", "secrets", "-o", "yaml")
	s.logs(t, "deployment/app")
	if s.addons != "" {
		s.visited(t)
	}
}

// logs asks a kubelet with a self-signed certificate. When an API server first notices that its client
// certificate was renewed, it closes its connections to kubelets, including the new one. So each may fail once.
func (s *story) logs(t *testing.T, pod string) string {
	out, err := s.tryKubectl(t, "logs", pod)
	for range s.Masters {
		if err != nil && strings.Contains(err.Error(), "use of closed network connection") {
			out, err = s.tryKubectl(t, "logs", pod)
		}
	}
	must.Do(t, err)
	return out
}

func (s *story) diagnosis() string {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	all := s.Diagnosis(ctx)
	for _, m := range s.Masters {
		out, _ := s.Exec(ctx, m, "sh", "-c", "tail -n 8 /var/log/pods/*/*/*.log | cut -c-300; ss -ltnp; ls /etc/kubernetes/manifests; head -c 50 /var/lib/hactl-adopt/before.json\n"+
			"for unit in hactl-etcd hactl-agent hactl-lb haproxy; do journalctl -o short-precise -n 25 -u $unit | cut -c-300; done; "+hostcluster.Hactl+" status 2>&1")
		all += "=== " + m + "\n" + out
	}
	return all
}
