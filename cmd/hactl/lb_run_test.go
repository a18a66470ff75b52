package main

import (
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/signal"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/lb/pool"
	"github.com/hactl/hactl/internal/lb/server"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// writeTestPair writes a certificate and its key.
func writeTestPair(t *testing.T, cert, key string) {
	t.Helper()
	s := httptest.NewTLSServer(http.NotFoundHandler())
	defer s.Close()
	pair := s.TLS.Certificates[0]
	der := must.Get(x509.MarshalPKCS8PrivateKey(pair.PrivateKey))(t)
	must.WriteFile(t, cert, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: pair.Certificate[0]})))
	must.WriteFile(t, key, string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})))
}

// configuredLB returns the configuration with which `hactl lb run ARGS…` would run.
func configuredLB(t *testing.T, args ...string) (o server.Options, err error) {
	t.Helper()
	cmd := lbRunCommand(testEnv(io.Discard))
	cmd.Action = func(c *cli.Context) (err error) {
		o, err = lbOptions(c, slog.New(slog.DiscardHandler))
		return err
	}
	app := &cli.App{Commands: []*cli.Command{cmd}, Writer: io.Discard, ErrWriter: io.Discard, ExitErrHandler: func(*cli.Context, error) {}}
	err = app.RunContext(t.Context(), append([]string{"hactl", "run"}, args...))
	return o, err
}

func TestACheckOfAMasterAsksEtcdOnce(t *testing.T) {
	root := t.TempDir()
	cluster := "apiVersion: hactl/v1\nkind: Cluster\nname: prod\nmasters: [{name: m1, address: 10.0.0.11}]\n"
	must.WriteFile(t, filepath.Join(root, "etc/hactl/cluster.yaml"), cluster)
	for flags, want := range map[string]string{"": "/readyz?exclude=etcd-readiness", "--check-path /readyz": "/readyz"} {
		o, err := configuredLB(t, append([]string{"--root", root}, strings.Fields("--from-masters --listen 127.0.0.1:1 --check tcp "+flags)...)...)
		if got := o.Balancer.Check.Path; err != nil || got != want {
			t.Errorf("%q: the path is %q: %v", flags, got, err)
		}
	}
}

// Every flag of `lb run` ends up in the right field.
func TestLBRunFlags(t *testing.T) {
	dir := t.TempDir()
	list := filepath.Join(dir, "list")
	must.WriteFile(t, list, "10.0.0.9:1,weight=3,zone=z\n")
	cert, key, token := filepath.Join(dir, "probe.crt"), filepath.Join(dir, "probe.key"), filepath.Join(dir, "token")
	writeTestPair(t, cert, key)
	ca := filepath.Join(dir, "ca.crt")
	must.WriteFile(t, ca, must.ReadFile(t, cert))
	must.WriteFile(t, token, "secret\n")
	backends := func(c lb.Config) any {
		got, err := c.Source(false)
		if err != nil {
			return err
		}
		return got
	}
	for _, tc := range []struct {
		args string // in addition to --listen, --backend and --check tcp, unless given here
		get  func(lb.Config) any
		want any
	}{
		{"", func(c lb.Config) any {
			return []any{c.Check.Every, c.Check.Timeout, c.Check.Rise, c.Check.Fall, string(c.Algorithm), c.Data.HelloTimeout,
				c.Data.ReplayAfter, c.Data.DeadAfter, c.Rebalance, c.SlowStart, c.DrainTimeout, c.ReplayPlain}
		}, []any{500 * time.Millisecond, time.Second, 1, 2, "least-conn", 5 * time.Second,
			300 * time.Millisecond, 5 * time.Second, 0.0, 10 * time.Second, 10 * time.Second, false}},
		{"--backend 10.0.0.2:1,name=b,weight=7,zone=z", backends, []lb.Backend{
			{Name: "a", Address: "10.0.0.1:1", Weight: 1}, {Name: "b", Address: "10.0.0.2:1", Weight: 7, Zone: "z"},
		}},
		{"--backends-file " + list, backends, []lb.Backend{{Name: "10.0.0.9:1", Address: "10.0.0.9:1", Weight: 3, Zone: "z"}}},
		{"--check https --ca-file " + ca, func(c lb.Config) any { return []any{c.Check.Kind, c.Check.Path, c.Check.Name, c.Check.Roots != nil} },
			[]any{lb.CheckHTTPS, "/readyz", "kubernetes", true}},
		{"--check https --ca-file " + ca, func(c lb.Config) any { return []any{c.Check.Certificate == nil, c.Check.Token == nil} }, []any{true, true}},
		{"--check https --ca-file " + ca + " --check-cert-file " + cert + " --check-key-file " + key,
			func(c lb.Config) any { return []any{len(c.Check.Certificate().Certificate), c.Check.Token == nil} }, []any{1, true}},
		{"--check https --ca-file " + ca + " --check-token-file " + token,
			func(c lb.Config) any { return []any{c.Check.Certificate == nil, c.Check.Token()} }, []any{true, "secret"}},
		{"--check tcp", func(c lb.Config) any { return c.Check.Kind }, lb.CheckTCP},
		{"--check none", func(c lb.Config) any { return c.Check.Kind }, lb.CheckNone},
		{"--check-path /livez", func(c lb.Config) any { return c.Check.Path }, "/livez"},
		{"--check-name api.example", func(c lb.Config) any { return c.Check.Name }, "api.example"},
		{"--check-interval 2s", func(c lb.Config) any { return c.Check.Every }, 2 * time.Second},
		{"--check-timeout 3s", func(c lb.Config) any { return c.Check.Timeout }, 3 * time.Second},
		{"--rise 4", func(c lb.Config) any { return c.Check.Rise }, 4},
		{"--fall 5", func(c lb.Config) any { return c.Check.Fall }, 5},
		{"--algorithm round-robin", func(c lb.Config) any { return c.Algorithm }, pool.RoundRobin},
		{"--algorithm random2", func(c lb.Config) any { return c.Algorithm }, pool.Random2},
		{"--algorithm local-first --zone z9", func(c lb.Config) any { return []any{c.Algorithm, c.Zone} }, []any{pool.LocalFirst, "z9"}},
		{"--max-conns 77", func(c lb.Config) any { return c.Data.MaxConns }, 77},
		{"--max-conns-per-client 8", func(c lb.Config) any { return c.Data.MaxConnsPerClient }, 8},
		{"--hello-timeout 9s", func(c lb.Config) any { return c.Data.HelloTimeout }, 9 * time.Second},
		{"--replay-after 20ms", func(c lb.Config) any { return c.Data.ReplayAfter }, 20 * time.Millisecond},
		{"--replay-plain", func(c lb.Config) any { return c.ReplayPlain }, true},
		{"--dead-after 11s", func(c lb.Config) any { return c.Data.DeadAfter }, 11 * time.Second},
		{"--rebalance 2%/s", func(c lb.Config) any { return c.Rebalance }, 0.02},
		{"--rebalance 0", func(c lb.Config) any { return c.Rebalance }, -1.0},
		{"--slow-start 12s", func(c lb.Config) any { return c.SlowStart }, 12 * time.Second},
		{"--drain-timeout 13s", func(c lb.Config) any { return c.DrainTimeout }, 13 * time.Second},
		{"--loops 3", func(c lb.Config) any { return c.Data.Loops }, 3},
		{"--no-io-uring", func(c lb.Config) any { return c.Name }, ""}, // only accepted
		{"--admin unix:/x/y.sock", func(c lb.Config) any { return c.AdminSocket }, "/x/y.sock"},
		{"--name me", func(c lb.Config) any { return c.Name }, "me"},
		{"--root /elsewhere", func(c lb.Config) any { return []any{c.AdminSocket, c.StateFile} }, []any{"/elsewhere/run/hactl/lb.sock", "/elsewhere/var/lib/hactl/lb/drained.json"}},
		{"--root /elsewhere --backends-file " + list, func(c lb.Config) any { return c.StateFile }, "/elsewhere/var/lib/hactl/lb/backends.json"},
	} {
		t.Run(tc.args, func(t *testing.T) {
			args := append(strings.Fields(tc.args), "--listen", ":1", "--listen", "unix:/front")
			if !strings.Contains(tc.args, "--backends-file") {
				args = append([]string{"--backend", "10.0.0.1:1,name=a"}, args...)
			}
			if !strings.Contains(tc.args, "--check ") {
				args = append(args, "--check", "tcp")
			}
			o := must.Get(configuredLB(t, args...))(t)
			if !slices.Equal(o.Listen, []string{":1", "unix:/front"}) {
				t.Errorf("listens on %q", o.Listen)
			}
			if got := tc.get(o.Balancer); !reflect.DeepEqual(got, tc.want) {
				t.Errorf("got %v, want %v", got, tc.want)
			}
		})
	}
}

// lbStatus asks the balancer whose files are below dir.
func lbStatus(t *testing.T, dir string) (s lb.Status, err error) {
	t.Helper()
	out, _, err := hactlLB(t.Context(), "status", "--root", dir, "-o", "json")
	if out != "" {
		err = json.Unmarshal([]byte(out), &s)
	}
	return s, err
}

// SIGHUP reads the list again, even if the file looks unchanged. If it is bad, the line is
// reported, and the old list stays. No connection ends.
func TestLBReadsItsListOnSIGHUP(t *testing.T) {
	held := make(chan os.Signal, 16) // otherwise the signal would end the test
	signal.Notify(held, syscall.SIGHUP)
	defer signal.Stop(held)
	dir := t.TempDir()
	file, front := filepath.Join(dir, "list"), filepath.Join(dir, "front.sock")
	past := time.Now().Add(-time.Hour)
	write := func(content string) { // so that its time, size and inode stay the same
		t.Helper()
		f, err := os.OpenFile(file, os.O_CREATE|os.O_WRONLY, 0o600)
		must.Do(t, err)
		defer f.Close()
		_, err = f.WriteAt([]byte(content+strings.Repeat("#", 200-len(content)-1)+"\n"), 0)
		must.Do(t, errors.Join(err, os.Chtimes(file, past, past)))
	}
	hangUp := func(what string, ok func(lb.Status) bool) {
		t.Helper()
		testwait.For(t, what, 20*time.Second, func() error {
			if err := syscall.Kill(os.Getpid(), syscall.SIGHUP); err != nil {
				return err
			}
			<-held // a signal after the end of Notify would end the test
			s, err := lbStatus(t, dir)
			if err == nil && !ok(s) {
				err = fmt.Errorf("%+v", s)
			}
			return err
		})
	}
	listed := func(name string) func(lb.Status) bool {
		return func(s lb.Status) bool {
			for _, b := range s.Backends {
				if b.Name == name && !b.Removed && b.State == pool.Ready {
					return s.ListErr == ""
				}
			}
			return false
		}
	}
	line := func(name string) string { return namedServer(t, name) + ":6444,name=" + name + "\n" }
	m1, m2, m3 := line("m1"), line("m2"), line("m3")
	write(m1)
	startLB(t, dir, "--backends-file", file, "--check", "tcp", "--listen", "unix:"+front, "--slow-start", "-1s", "--drain-timeout", "1h")
	testwait.For(t, "m1 to be ready", 20*time.Second, func() error {
		s, err := lbStatus(t, dir)
		if err == nil && !listed("m1")(s) {
			err = fmt.Errorf("%+v", s)
		}
		return err
	})
	old := dialFront(t, front)

	write(m2)
	hangUp("m2 to be in the list", listed("m2"))
	if c := dialFront(t, front); c.master != "m2" {
		t.Errorf("a new connection leads to %s", c.master)
	}
	old.lives(t)

	write("# a remark\n" + strings.Replace(m3, ":6444", ":nonsense", 1))
	hangUp("the bad list to be refused", func(s lb.Status) bool {
		return strings.Contains(s.ListErr, "line 2") && strings.Contains(s.ListErr, "nonsense") && s.ListFrom == "source"
	})
	if c := dialFront(t, front); c.master != "m2" {
		t.Errorf("with a bad list a new connection leads to %s", c.master)
	}
	old.lives(t)

	write(m3)
	hangUp("m3 to be in the list", listed("m3"))
	old.lives(t)
}

// Metrics, liveness and readiness are served only on a loopback address.
func TestLBServesMetricsAndHealth(t *testing.T) {
	dir := t.TempDir()
	addr := net.JoinHostPort(etcdtest.Address(t), "9445")
	get := func(path string) (code int, body string) {
		t.Helper()
		resp, err := http.Get("http://" + addr + path)
		if err != nil {
			return 0, err.Error()
		}
		defer resp.Body.Close()
		data := must.Get(io.ReadAll(resp.Body))(t)
		return resp.StatusCode, string(data)
	}
	backend := namedServer(t, "m1") + ":6444"
	front := filepath.Join(dir, "front.sock")
	startLB(t, dir, "--backend", backend+",name=m1", "--check", "tcp", "--listen", "unix:"+front, "--listen-metrics", addr)
	testwait.For(t, "it to be ready", 20*time.Second, func() error {
		if code, body := get("/readyz"); code != http.StatusOK {
			return errors.New(body)
		}
		return nil
	})
	if code, body := get("/livez"); code != http.StatusOK {
		t.Errorf("/livez: %d %s", code, body)
	}
	dialFront(t, front)
	testwait.For(t, "the connection in the metrics", 20*time.Second, func() error {
		_, body := get("/metrics")
		for _, want := range []string{
			"hactl_lb_accepted_total 1\n", "hactl_lb_connections 1\n",
			`hactl_lb_backend_usable{address="` + backend + `",backend="m1"} 1`, "go_gc_duration_seconds",
		} {
			if !strings.Contains(body, want) {
				return fmt.Errorf("%q is missing in\n%s", want, body)
			}
		}
		return nil
	})
	if _, _, err := hactlLB(t.Context(), "drain", "--force", "--root", dir, "m1"); err != nil {
		t.Fatal(err)
	}
	if code, body := get("/readyz"); code == http.StatusOK {
		t.Errorf("/readyz with nothing usable: %d %s", code, body)
	}
}
