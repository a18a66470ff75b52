//go:build lab

package telemetry

import (
	"bytes"
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/addons/builtin"
	"github.com/hactl/hactl/internal/agent/logship"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
	"github.com/hactl/hactl/test/testwait"
)

const username, password = "4711", `pa$$: "${w}" #1`

// front stands before a store, and hangs up on its clients while the store is to be away.
type front struct {
	next    http.Handler
	away    atomic.Bool
	refused atomic.Int32
}

func frontOf(s store) *front {
	return &front{next: httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.address})}
}

func (f *front) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if f.away.Load() {
		f.refused.Add(1)
		panic(http.ErrAbortHandler)
	}
	if u, p, _ := r.BasicAuth(); r.TLS != nil && (u != username || p != password) {
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	f.next.ServeHTTP(w, r)
}

func TestNoLineIsLostOnTheWayToVictoriaLogs(t *testing.T) {
	t.Parallel()
	s := victoriaLogs(t)
	f := frontOf(s)
	server := httptest.NewServer(f)
	t.Cleanup(server.Close)
	n := newNode(t, "", "http://store:9428", server.URL)
	n.survives(s, f)
}

func TestNoLineIsLostOnTheWayToOpenSearch(t *testing.T) {
	t.Parallel()
	s := openSearch(t)
	f := frontOf(s)
	server := httptest.NewTLSServer(f)
	t.Cleanup(server.Close)
	n := newNode(t, fmt.Sprintf("elasticsearch: {url: %q, credentialsSecret: login, caSecret: trust}", server.URL), "127.0.0.1:4319", freeAddress(t))
	n.append("etc/elasticsearch/ca.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	n.survives(s, f)
}

// node is a directory with what the collector's pod mounts.
type node struct {
	t             *testing.T
	root, address string
	want          []line
}

// newNode writes the collector's files. replace has pairs of addresses to change in its configuration.
func newNode(t *testing.T, settings string, replace ...string) *node {
	n := &node{t: t, root: t.TempDir(), address: freeAddress(t)}
	pod, files := workload(t, config.AddonLogging, settings, "collector")
	for _, m := range pod.Containers[0].VolumeMounts {
		must.Do(t, os.MkdirAll(n.root+m.MountPath, 0o700))
		replace = append(replace, m.MountPath, n.root+m.MountPath)
	}
	n.append("etc/otelcol-contrib/config.yaml", strings.NewReplacer(append(replace, ":"+builtin.CollectorPort, n.address)...).Replace(files["config.yaml"]))

	keys := must.Get(pki.New(pki.Config{Dir: n.root + "/pki", Cluster: "prod"}))(t)
	must.Get(keys.EnsureCAs())(t)
	must.Get(keys.EnsureLeaves(pki.Leaves{Self: pki.Master{Name: "m1", Address: "192.0.2.1"}, ServiceIP: "10.96.0.1"}))(t)
	pair := must.Get(keys.RenewServer(builtin.CollectorHost, pki.Pair{}))(t)
	n.append("etc/certificate/tls.crt", string(pair.Cert))
	n.append("etc/certificate/tls.key", string(pair.Key))
	must.Do(t, os.Link(n.root+"/pki/etcd/ca.crt", n.root+"/etc/certificate/ca.crt"))
	return n
}

func (n *node) append(file, text string) {
	path := filepath.Join(n.root, file)
	must.Do(n.t, os.MkdirAll(filepath.Dir(path), 0o700))
	f := must.Get(os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600))(n.t)
	_, err := f.WriteString(text)
	must.Do(n.t, errors.Join(err, f.Close()))
}

func (n *node) start() (stop func(syscall.Signal)) {
	return serve(n.t, n.address, []string{"NODE_NAME=w1", "ELASTICSEARCH_USERNAME=" + username, "ELASTICSEARCH_PASSWORD=" + strings.ReplaceAll(password, "$", "$$")},
		program(n.t, programs.Collector, "otelcol-contrib"), "--config="+n.root+"/etc/otelcol-contrib/config.yaml")
}

func logOf(pod string) string { return "var/log/pods/shop_" + pod + "_0123-abcd/app/0.log" }

// print appends lines to a pod's log, each in two parts, as containerd does with long ones.
func (n *node) print(pod string, lines int) {
	var text strings.Builder
	for range lines {
		now := time.Now().UTC().Format(time.RFC3339Nano)
		fmt.Fprintf(&text, "%s stdout P line-\n%s stdout F %d\n", now, now, len(n.want))
		n.want = append(n.want, line{fmt.Sprint("line-", len(n.want)), "container", "w1", pod})
	}
	n.append(logOf(pod), text.String())
}

// post sends a request with one of the master's certificates.
func (n *node) post(ctx context.Context, certificate string, otlp []byte) error {
	name := n.root + "/pki/" + certificate
	conf, err := pki.ClientTLS(pki.Files{Cert: name + ".crt", Key: name + ".key", CA: n.root + "/pki/ca.crt", ServerName: builtin.CollectorHost})
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+n.address+"/v1/logs", bytes.NewReader(otlp))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := (&http.Transport{TLSClientConfig: conf, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	return nil
}

// ship sends an audit event as a master does. failed counts the rounds that fail.
func (n *node) ship() (failed *atomic.Int32) {
	const event = `{"auditID":"1","verb":"get"}`
	n.append("audit.log", event+"\n")
	n.want = append(n.want, line{event, "audit", "m1", ""})
	failed = new(atomic.Int32)
	s := logship.Shipper{
		Master: "m1", Sources: []logship.Source{logship.Audit(n.root + "/audit.log")}, Positions: n.root + "/positions", Logger: logging.Discard(),
		Send: func(ctx context.Context, otlp []byte) error { return n.post(ctx, "hactl/agent", otlp) },
		Report: func(err error) {
			if err != nil {
				failed.Add(1)
			}
		},
	}
	var running sync.WaitGroup
	running.Go(func() { s.Run(n.t.Context()) })
	n.t.Cleanup(running.Wait)
	return failed
}

// arrived waits until the store has every line, and returns how many more it has.
func (n *node) arrived(s store) (repeated int) {
	n.t.Helper()
	testwait.For(n.t, "all lines", patience, func() error {
		got, err := s.lines()
		has := map[line]bool{}
		for _, l := range got {
			has[l] = true
		}
		for _, l := range n.want {
			if !has[l] {
				return errors.Join(err, fmt.Errorf("%v is not among %d lines, such as %v", l, len(got), got[:min(len(got), 1)]))
			}
		}
		repeated = len(got) - len(n.want)
		return nil
	})
	return repeated
}

func (n *node) grows(what string, count *atomic.Int32, by int32) {
	n.t.Helper()
	goal := count.Load() + by
	testwait.For(n.t, what, patience, func() error {
		if count.Load() < goal {
			return errors.New("none yet")
		}
		return nil
	})
}

// survives takes the store away, and meanwhile stops and kills the collector, rotates a log and deletes another.
func (n *node) survives(s store, f *front) {
	n.print("web", 1000)
	stop := n.start()
	if repeated := n.arrived(s); repeated > 0 {
		n.t.Errorf("%d lines are repeated without a fault", repeated)
	}
	if n.post(n.t.Context(), "apiserver-kubelet-client", []byte("{}")) == nil {
		n.t.Error("a certificate of the Kubernetes CA, as nodes have, may write a master's logs")
	}

	f.away.Store(true)
	n.print("job", 20)
	n.grows("attempts at the store", &f.refused, 3)
	n.grows("a master to learn of the failure", n.ship(), 1)
	stop(syscall.SIGTERM)
	must.Do(n.t, os.Remove(filepath.Join(n.root, logOf("job")))) // its lines are only in the queue now

	n.print("web", 20)
	web := filepath.Join(n.root, logOf("web"))
	must.Do(n.t, os.Rename(web, web+".20260102-030405"))
	n.print("web", 20)
	stop = n.start()
	n.grows("attempts after the restart", &f.refused, 3)
	stop(syscall.SIGKILL)

	n.print("web", 20)
	n.start()
	n.grows("attempts after the crash", &f.refused, 1)
	f.away.Store(false)
	if repeated := n.arrived(s); repeated > 100 {
		n.t.Errorf("%d lines are repeated", repeated)
	} else {
		n.t.Logf("%d of %d lines are repeated", repeated, len(n.want))
	}
}
