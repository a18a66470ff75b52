//go:build lab

package masters

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/hostcluster"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
	"github.com/hactl/hactl/test/whole"
)

const (
	hactl   = hostcluster.Hactl
	kubectl = hostcluster.Kubectl
	// patience is how long anything may take here on a busy machine. The times themselves are
	// printed, not asserted.
	patience = 5 * time.Minute
)

// masters adds assertions to a cluster.
type masters struct {
	*hostcluster.Cluster
	whole *whole.Cluster // the same hosts; nil if the masters are no nodes
	// alpha asks for a cluster.yaml of hactl/v1alpha1.
	alpha bool
}

func (m *masters) write(t *testing.T, host, path, text string, perm os.FileMode) {
	t.Helper()
	must.Do(t, m.Write(t.Context(), host, path, text, perm))
}

// admin runs kubectl on a host with its admin.conf.
func (m *masters) admin(t *testing.T, host string, args ...string) outcome {
	return m.command(t.Context(), host, append([]string{kubectl, "--kubeconfig", "/etc/kubernetes/admin.conf"}, args...)...)
}

// configure writes the configuration with the named masters to every host that is on.
func (m *masters) configure(t *testing.T, names ...string) {
	t.Helper()
	m.configureAt(t, nil, "", names...)
}

func (m *masters) configText(t *testing.T, names ...string) string {
	t.Helper()
	text := must.Get(m.Config(names...))(t)
	switch {
	case m.whole != nil:
		return strings.Replace(text, "hactl/v1alpha1\n", fmt.Sprintf("hactl/v1\nimages: {mirror: %q}\n", images.Mirror), 1)
	case !m.alpha:
		return strings.Replace(text, "hactl/v1alpha1\n", "hactl/v1\n"+noNodes, 1)
	}
	return text
}

// outcome is the result of a command on a host.
type outcome struct {
	host, command  string
	code           int // -1: ended by a signal
	stdout, stderr string
	took           time.Duration
}

func (o outcome) String() string {
	return fmt.Sprintf("%s: %s: exit %d after %.1fs\n%s%s", o.host, o.command, o.code, o.took.Seconds(), o.stdout, o.stderr)
}

// exits returns an error unless the command has ended with the code.
func (o outcome) exits(code int) error {
	if o.code != code {
		return errors.New(o.String())
	}
	return nil
}

// shows returns an error unless stdout contains the words, whatever the exit code is.
func (o outcome) shows(words string) error {
	if !strings.Contains(o.stdout, words) {
		return wants(words, o)
	}
	return nil
}

// prints returns an error unless the command has succeeded, and stdout contains the words.
func (o outcome) prints(words string) error { return cmp.Or(o.exits(0), o.shows(words)) }

// decode reads stdout as JSON, whatever the exit code is.
func (o outcome) decode(into any) error {
	if err := json.Unmarshal([]byte(o.stdout), into); err != nil {
		return fmt.Errorf("%w: %v", err, o)
	}
	return nil
}

// check fails the test unless the command has succeeded, and returns stdout. Any goroutine may call it.
func (o outcome) check(t *testing.T) string {
	t.Helper()
	if o.code != 0 {
		t.Error(o)
	}
	return o.stdout
}

// must is like check, but ends the test.
func (o outcome) must(t *testing.T) outcome {
	t.Helper()
	must.Do(t, o.exits(0))
	return o
}

// together calls do for all the hosts at the same time, and waits for them.
func together(names []string, do func(i int, host string)) {
	var all sync.WaitGroup
	for i, n := range names {
		all.Go(func() { do(i, n) })
	}
	all.Wait()
}

// run runs hactl on a host.
func (m *masters) run(ctx context.Context, host string, args ...string) outcome {
	return m.command(ctx, host, append([]string{hactl}, args...)...)
}

func (m *masters) command(ctx context.Context, host string, argv ...string) outcome {
	o := outcome{host: host, command: strings.Join(argv, " "), code: -1}
	began := time.Now()
	defer func() { o.took = time.Since(began) }()
	// All hosts share one disk, whose speed says nothing about any of them. The flag replaces this variable.
	cmd, err := m.Command(ctx, host, append([]string{"env", "HACTL_IGNORE_PREFLIGHT=DiskFsync"}, argv...)...)
	if err != nil {
		o.stderr = err.Error()
		return o
	}
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	err = cmd.Run()
	o.stdout, o.stderr, o.took = out.String(), errs.String(), time.Since(began)
	var exit *exec.ExitError
	switch {
	case err == nil:
		o.code = 0
	case errors.As(err, &exit):
		o.code = exit.ExitCode()
	default:
		o.stderr += err.Error()
	}
	return o
}

// must runs hactl on a host, and ends the test unless the exit code is 0.
func (m *masters) must(t *testing.T, host string, args ...string) outcome {
	t.Helper()
	o := m.run(t.Context(), host, args...).must(t)
	if o.took > 10*time.Second {
		t.Log("measure:", o)
	}
	return o
}

// refused runs hactl on a host and checks the exit code and that stderr contains the words.
func (m *masters) refused(t *testing.T, host string, code int, words string, args ...string) outcome {
	t.Helper()
	o := m.run(t.Context(), host, args...)
	if o.code != code || !strings.Contains(o.stderr, words) {
		t.Fatalf("want exit code %d and %q: %v", code, words, o)
	}
	return o
}

// bootstrap runs `hactl bootstrap` on all the hosts at once, each after its delay.
func (m *masters) bootstrap(t *testing.T, names []string, args ...string) {
	t.Helper()
	results := make([]outcome, len(names))
	began := time.Now()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	together(names, func(i int, n string) {
		if results[i] = m.run(ctx, n, append([]string{"bootstrap"}, args...)...); results[i].code != 0 {
			cancel() // the others would wait for this one for ever
		}
	})
	for _, o := range results {
		if o.code != 0 || strings.Contains(o.stderr, "memberlist") {
			t.Error(o)
		}
	}
	if t.Failed() {
		t.FailNow()
	}
	t.Logf("measure: bootstrap of %s: %.1fs", strings.Join(names, ", "), time.Since(began).Seconds())
}

// healthy is controlPlaneHealthy, and also waits for the next heartbeat of the masters' nodes.
func (m *masters) healthy(t *testing.T, names ...string) {
	t.Helper()
	began := time.Now()
	m.controlPlaneHealthy(t, names...)
	if m.whole != nil {
		for _, n := range names {
			m.nodeReady(t, n, began)
		}
	}
}

// controlPlaneHealthy waits until `hactl status` reports a healthy cluster of exactly these masters on each of
// them, and exactly one process of each singleton runs.
func (m *masters) controlPlaneHealthy(t *testing.T, names ...string) {
	t.Helper()
	for _, n := range names {
		testwait.For(t, "a healthy cluster, as seen from "+n, patience, func() error {
			r, err := m.Report(t.Context(), n)
			if err != nil {
				return err
			}
			if len(r.Masters) != len(names) || len(r.Etcd.Members) != len(names) {
				return fmt.Errorf("%d masters and %d members, want %d", len(r.Masters), len(r.Etcd.Members), len(names))
			}
			return nil
		})
	}
	m.oneOfEach(t)
}

// addonsReady waits until all nodes and all pods of the add-ons are ready. On a single host their second
// pods wait for another node, so there it goes by what hactl says of each add-on.
func (m *masters) addonsReady(t *testing.T) {
	t.Helper()
	if len(m.Hosts()) > 1 {
		must.Do(t, m.whole.Await(t.Context()))
		return
	}
	testwait.For(t, "the add-ons", patience, func() error {
		all := m.report(t, "m1").Addons
		if len(all) == 0 || slices.ContainsFunc(all, func(a status.Addon) bool { return a.State != addons.Ready }) {
			return fmt.Errorf("%+v", all)
		}
		return nil
	})
}

// oneOfEach checks that each singleton runs once among all hosts that are on. During a handover
// there may be none for a moment, which oneOfEach waits for; two are always an error.
// A suspended process does not count (design/decisions/0023). Warm schedulers run on every master, and
// ps cannot tell which one works; package standby tests that.
func (m *masters) oneOfEach(t *testing.T) {
	t.Helper()
	for _, program := range []string{"kube-scheduler", "kube-controller-manager"} {
		testwait.For(t, "one "+program, patience, func() error {
			var where []string
			warm := false
			for _, h := range m.Hosts() {
				if s, err := h.Status(t.Context()); err != nil || s.State != hosts.On {
					continue
				}
				o := m.command(t.Context(), h.Name(), "ps", "-eo", "state=,args=")
				if o.code != 0 {
					return fmt.Errorf("%v", o)
				}
				for line := range strings.Lines(o.stdout) {
					state, l, _ := strings.Cut(strings.TrimSpace(line), " ")
					// A program that is only asked for its version, or to check its flags, ends
					// before it connects.
					asked := strings.Contains(l, "/hactl-ask-") || strings.HasSuffix(l, " --version")
					switch path, _, _ := strings.Cut(l, " "); {
					case filepath.Base(path) != program || asked || state == "T":
					case strings.Contains(l, "=podmaster_standby "):
						warm = true
					default:
						where = append(where, h.Name()+": "+l)
					}
				}
			}
			if len(where) > 1 {
				t.Fatalf("%s runs on more than one:\n%s", program, strings.Join(where, "\n"))
			}
			if len(where) == 0 && !warm {
				return errors.New("nobody runs it")
			}
			return nil
		})
	}
}

// frontDoors calls the API through every host's front door, from every host.
func (m *masters) frontDoors(t *testing.T, names ...string) {
	t.Helper()
	for i, n := range names {
		h := must.Get(m.Named(names[(i+1)%len(names)]))(t)
		server := fmt.Sprintf("https://%s:6443", h.Address())
		testwait.For(t, "kubectl through "+server, patience, func() error {
			return m.admin(t, n, "--server", server, "get", "namespaces", "-o", "name").prints("namespace/kube-system")
		})
	}
}

// pids returns the main processes of a host's units, once all are running.
func (m *masters) pids(t *testing.T, host string) string {
	t.Helper()
	var text string
	testwait.For(t, "all units of "+host+" to run", patience, func() error {
		o := m.command(t.Context(), host, "systemctl", "show", "-p", "Id,MainPID", "hactl-etcd", "kube-apiserver", "hactl-lb", "hactl-agent", "podmaster@kube-scheduler", "podmaster@kube-controller-manager")
		if o.code != 0 || strings.Count(o.stdout, "MainPID=") != 6 || strings.Contains(o.stdout, "MainPID=0") {
			return fmt.Errorf("the main processes: %v", o)
		}
		text = o.stdout
		return nil
	})
	return text
}

// voters returns the names of the voting members, sorted.
func (m *masters) voters(t *testing.T, host string) []string {
	t.Helper()
	var list struct {
		Members []struct{ Name, Role string }
	}
	must.Do(t, m.run(t.Context(), host, "etcd", "member", "list", "-o", "json").decode(&list))
	var names []string
	for _, e := range list.Members {
		if e.Role == "voter" || e.Role == "leader" {
			names = append(names, e.Name)
		}
	}
	slices.Sort(names)
	return names
}

// powerOn boots hosts, all at the same time.
func (m *masters) powerOn(t *testing.T, names ...string) {
	t.Helper()
	must.Do(t, m.PowerOn(t.Context(), names...))
}

func (m *masters) powerOff(t *testing.T, names ...string) {
	t.Helper()
	must.Do(t, m.PowerOff(t.Context(), names...))
}
