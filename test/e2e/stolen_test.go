//go:build e2e && upgrade

package e2e

import (
	"bufio"
	"context"
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/base/etcdclient"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/pki/rotation"
	"github.com/hactl/hactl/internal/pki/token"
	"github.com/hactl/hactl/test/testwait"
)

func orFatal[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

func tempFile(t *testing.T, name, text string) string {
	file := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// killedAt runs a command, calls each function when the command prints its text, and kills it at the text last.
func (c *cluster) killedAt(t *testing.T, last string, at map[string]func(), args ...string) {
	t.Helper()
	cmd := c.Command(t.Context(), args...)
	lines := bufio.NewScanner(orFatal(cmd.StderrPipe())(t))
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cmd.Process.Kill(); _ = cmd.Wait() }()
	for lines.Scan() {
		t.Log(lines.Text())
		for text, do := range at {
			if strings.Contains(lines.Text(), text) {
				delete(at, text)
				do()
			}
		}
		if strings.Contains(lines.Text(), last) {
			return
		}
	}
	t.Fatalf("the command ended before %q", last)
}

// formerMaster is a copy of a master's keys, and what was made with them.
type formerMaster struct {
	disk                 layout.Layout
	podToken, backupsKey string
}

// can returns what the former master's keys are still good for.
func (f formerMaster) can(t *testing.T, c *cluster) (can []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	note := func(what string, err error) {
		if t.Logf("%s: %v", what, err); err == nil {
			can = append(can, what)
		}
	}
	// It trusts the present CAs, so that only the servers' decisions count.
	m1, api := layout.Layout{Root: c.root("m1")}, "https://"+c.first()+":6444/apis"
	get := func(url, cert, ca string, header ...string) error {
		files := pki.Files{CA: filepath.Join(m1.PKI(), ca)}
		if cert != "" {
			files.Cert, files.Key = filepath.Join(f.disk.PKI(), cert+".crt"), filepath.Join(f.disk.PKI(), cert+".key")
		}
		client := &http.Client{Transport: &http.Transport{TLSClientConfig: orFatal(pki.ClientTLS(files))(t), ForceAttemptHTTP2: true}}
		defer client.CloseIdleConnections()
		req := orFatal(http.NewRequestWithContext(ctx, http.MethodGet, url, nil))(t)
		if header != nil {
			req.Header.Set(header[0], header[1])
		}
		resp, err := client.Do(req)
		if err == nil && resp.Body.Close() == nil && resp.StatusCode != http.StatusOK {
			err = errors.New(resp.Status)
		}
		return err
	}
	files := pki.FilesIn(f.disk.PKI(), "apiserver-etcd-client")
	files.CA = filepath.Join(m1.PKI(), "etcd/ca.crt")
	own := orFatal(etcdclient.New(etcdclient.Config{Endpoints: []string{"https://" + c.first() + ":2379"}, TLS: orFatal(pki.ClientTLS(files))(t)}))(t)
	defer own.Close()
	short, stop := context.WithTimeout(ctx, 30*time.Second) // a client that is refused keeps trying
	defer stop()
	_, err := own.Get(short, layout.KeyProbe)
	note("use etcd", err)
	note("use the agents' API", get("https://"+c.first()+":9443/livez", "hactl/admin", "etcd/ca.crt"))
	note("use the API with a certificate", get(api, "controller-manager", "ca.crt"))
	note("use the API as the front proxy", get(api, "front-proxy-client", "ca.crt", "X-Remote-User", "anybody"))
	note("use the API with a token", get(api, "", "ca.crt", "Authorization", "Bearer "+f.podToken))

	// It is handed etcd's data and a new backup.
	cluster, etcd, err := connect.Cluster(m1)
	if err != nil {
		t.Fatal(err)
	}
	defer etcd.Close()
	key := orFatal(connect.GossipKey(f.disk))(t)
	_, err = orFatal(token.New(etcd, key, cluster.Name))(t).Get(ctx)
	note("read the join token", err)
	_, err = orFatal(rotation.NewStore(etcd, key, cluster.Name, "etcd"))(t).Get(ctx)
	note("read the keys of rotations", err)
	store := orFatal(addons.NewStore(etcd, key))(t)
	_, err = store.Objects(ctx, orFatal(store.Get(ctx, "login"))(t).Record)
	note("read an add-on's Secret", err)
	file := filepath.Join(t.TempDir(), "now.age")
	c.must(t, "backup", "save", file, "--root", m1.Root)
	if r := c.run(ctx, "backup", "verify", "--identity", f.backupsKey, file); r.code != 0 {
		note("open a new backup", errors.New(r.stderr))
	} else {
		note("open a new backup", nil)
	}
	return can
}

// TestRotateAll replaces all keys, while the command, an agent and a master fail. Afterwards a copy of the old keys is
// good for nothing but old backups, and those still lead to a working cluster.
func TestRotateAll(t *testing.T) {
	for _, masters := range []int{1, 3} {
		t.Run(fmt.Sprint(masters), func(t *testing.T) { rotateAll(t, masters) })
	}
}

func rotateAll(t *testing.T, masters int) {
	c := newCluster(t, fmt.Sprintf("127.0.%d.0", 40+masters))
	c.up(t, "--masters", fmt.Sprint(masters), "--drop-in", tempFile(t, "more.yaml",
		"apiServer: {extraArgs: {etcd-compaction-interval: 20s}}\netcd: {backup: {continuous: true, to: ['dir:///var/backups/hactl']}}\n"))
	c.waitHealthy(t)
	m1, last := c.root("m1"), fmt.Sprint("m", masters)
	c.must(t, "addon", "apply", "login", tempFile(t, "login.yaml", "{apiVersion: v1, kind: Secret, metadata: {name: login, namespace: default}, stringData: {word: kept}}"), "--yes", "--root", m1)
	c.must(t, "token", "rotate", "--yes", "--root", m1)
	c.must(t, "token", "create", "--worker", "--root", m1)
	var bases []string
	testwait.For(t, "the first full backup", 5*time.Minute, func() error {
		if bases, _ = filepath.Glob(filepath.Join(m1, "var/backups/hactl/*.tar.zst.age")); len(bases) == 0 {
			return errors.New("there is none")
		}
		return nil
	})
	oldBackup := filepath.Join(t.TempDir(), "old.age")
	c.must(t, "backup", "save", oldBackup, "--root", m1)
	former := formerMaster{layout.Layout{Root: t.TempDir()}, c.answer(t, admin, "create", "token", "default", "--duration=10h"), tempFile(t, "key", c.must(t, "backup", "key", "--root", m1).stdout)}
	if err := os.CopyFS(former.disk.PKI(), os.DirFS(layout.Layout{Root: c.root(last)}.PKI())); err != nil {
		t.Fatal(err)
	}
	if r := c.must(t, "cert", "rotate-all", "--dry-run", "--root", m1); !strings.Contains(r.stderr, "Nothing was changed") || !strings.Contains(r.stderr, "S3") {
		t.Error(r)
	}
	if can := former.can(t, c); len(can) != 9 {
		t.Fatalf("before the rotation, the copy can only %q", can)
	}

	command := func(root string) []string {
		return []string{"cert", "rotate-all", "--yes", "--at-once", "-o", "json", "--root", root}
	}
	began := time.Now()
	untilKubernetes := func() { // where clients need a new kubeconfig
		c.killedAt(t, "issue: every master", nil, command(m1)...)
		c.killedAt(t, "step 4 of 6", map[string]func(){"issue: every master": func() { c.run(t.Context(), "dev", "kill", last, "hactl-agent") }}, command(c.root(last))...)
	}
	if masters == 1 {
		untilKubernetes()
	} else {
		c.underLoad(t, untilKubernetes)
		c.killedAt(t, "step 5 of 6", map[string]func(){
			"trust: every master":  func() { c.must(t, "dev", "stop", last) },
			last + ": no response": func() { c.must(t, "dev", "start", last) },
		}, command(m1)...)
	}
	c.waitHealthy(t)
	r := c.change(t, command(m1)...)
	t.Logf("measure: all keys of %d masters: %.0fs\n%s", masters, time.Since(began).Seconds(), r.stderr)
	var report struct {
		Stage string
		Steps []struct{ Status string }
	}
	if err := json.Unmarshal([]byte(r.stdout), &report); err != nil || report.Stage != "done" || strings.Count(fmt.Sprint(report.Steps), "done") != 6 || strings.Contains(r.stderr, "step 1 of") {
		t.Errorf("%v, %v", err, r)
	}
	c.waitHealthy(t)
	if can := former.can(t, c); len(can) > 0 {
		t.Errorf("the former master can still %q", can)
	}
	if r := c.must(t, "token", "ls", "-o", "json", "--root", m1); !strings.Contains(r.stdout, "revoked") || strings.Contains(r.stdout, "workers") {
		t.Errorf("tokens are left: %v", r)
	}
	if r := c.must(t, "cert", "rotate-all", "--dry-run", "-o", "json", "--root", m1); strings.Count(r.stdout, "pending") != 6 {
		t.Errorf("after the next theft, the command would leave keys out: %v", r)
	}
	c.must(t, "addon", "diff", "login", "--root", m1)
	t.Log(c.must(t, "backup", "verify", "--restore", "--to", "latest", "--root", m1, "dir://"+bases[0]))

	c.must(t, "dev", "down")
	if r := c.must(t, "restore", oldBackup, "--identity", former.backupsKey, "--root", m1, "--name", "m1", "--yes"); !strings.Contains(r.stderr, "hactl cert rotate-all") {
		t.Errorf("nobody is told that the stolen keys are back: %v", r)
	}
	c.up(t)
	c.waitHealthy(t)
	if word := c.answer(t, admin, "get", "secret", "login", "-o", "go-template={{.data.word | base64decode}}"); word != "kept" {
		t.Errorf("after the restore, the Secret has %q", word)
	}
}

// shortenCAs gives all CAs certificates that end at the given time, and starts the cluster again with them.
func (c *cluster) shortenCAs(t *testing.T, end time.Time) {
	t.Helper()
	c.must(t, "dev", "down")
	for _, name := range []string{"ca", "etcd/ca", "front-proxy-ca"} {
		cert := c.certificate(t, "m1", name)
		block, _ := pem.Decode(orFatal(os.ReadFile(filepath.Join(c.root("m1"), "etc/kubernetes/pki", name+".key")))(t))
		key := orFatal(x509.ParsePKCS8PrivateKey(block.Bytes))(t).(crypto.Signer)
		cert.NotAfter = end
		text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: orFatal(x509.CreateCertificate(rand.Reader, cert, cert, key.Public(), key))(t)})
		for _, m := range c.masters(t) {
			file := filepath.Join(c.root(m), "etc/kubernetes/pki", name+".crt")
			if err := errors.Join(os.WriteFile(file, text, 0o644), os.RemoveAll(file+pki.BeforeRenewal)); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, m := range c.masters(t) {
		c.must(t, "cert", "renew", "--root", c.root(m))
	}
	up := c.Command(t.Context(), "dev", "up") // it waits in vain while the CAs are about to expire
	if err := up.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = up.Process.Kill(); _ = up.Wait() }()
	for _, m := range c.masters(t) {
		testwait.For(t, "the API of "+m, 5*time.Minute, func() error {
			_, err := c.ask(t, m+"/etc/kubernetes/admin.conf", "", "get", "--raw", "/readyz")
			return err
		})
	}
}

// renewCAs renews the CAs on each master, and waits until the cluster works and pods get the new certificate.
func (c *cluster) renewCAs(t *testing.T, between func(m string)) {
	t.Helper()
	began, servers := time.Now(), processes(c.Dir, "kube-apiserver")
	for _, m := range c.masters(t) {
		c.must(t, "cert", "renew-ca", "--root", c.root(m))
		between(m)
	}
	want := orFatal(os.ReadFile(filepath.Join(c.root("m1"), "etc/kubernetes/pki/ca.crt")))(t)
	testwait.For(t, "new API servers, and the new certificate for pods", 10*time.Minute, func() error {
		if slices.ContainsFunc(processes(c.Dir, "kube-apiserver"), func(pid int) bool { return slices.Contains(servers, pid) }) {
			return errors.New("an old API server runs")
		}
		out, err := c.ask(t, "m1/etc/kubernetes/admin.conf", "", "get", "configmap", "kube-root-ca.crt", "-o", `go-template={{index .data "ca.crt"}}`)
		if err == nil && strings.TrimSpace(out) != strings.TrimSpace(string(want)) {
			err = errors.New("pods have another one")
		}
		return err
	})
	c.waitHealthy(t)
	t.Logf("measure: from the renewal to a healthy cluster: %.0fs", time.Since(began).Seconds())
}

// TestRenewCAs renews all CAs of a running cluster after they have expired, restores a backup that has
// the expired ones, and renews them in time.
func TestRenewCAs(t *testing.T) {
	for _, masters := range []int{1, 3} {
		t.Run(fmt.Sprint(masters), func(t *testing.T) {
			c, began := newCluster(t, fmt.Sprintf("127.0.%d.0", 44+masters)), time.Now()
			c.up(t, "--masters", fmt.Sprint(masters))
			m1, file := c.root("m1"), filepath.Join(t.TempDir(), "old.age")
			c.answer(t, admin, "create", "secret", "generic", "kept")
			end := time.Now().Add(2*time.Since(began) + 40*time.Second)
			c.shortenCAs(t, end)
			c.must(t, "backup", "save", file, "--root", m1)
			testwait.For(t, "the CAs to expire", time.Until(end)+time.Minute, func() error {
				if time.Now().Before(end.Add(time.Second)) {
					return errors.New("they are valid")
				}
				return nil
			})
			if _, err := c.ask(t, admin, "", "get", "secret", "kept"); err == nil {
				t.Fatal("the cluster works with expired CAs")
			}
			if r := c.run(t.Context(), "cert", "renew", "--root", m1); r.code != exitcode.Refused || !strings.Contains(r.stderr, "cert renew-ca") {
				t.Errorf("the way out is not named: %v", r)
			}
			t.Log(c.run(t.Context(), "status", "--root", m1))
			c.renewCAs(t, func(m string) { c.run(t.Context(), "dev", "kill", m, "hactl-agent") })
			c.answer(t, "m1/etc/kubernetes/admin.conf", "get", "secret", "kept")

			c.must(t, "dev", "down")
			if r := c.must(t, "restore", file, "--root", m1, "--name", "m1", "--yes"); !strings.Contains(r.stderr, "CAs that have expired") {
				t.Error(r)
			}
			c.shortenCAs(t, time.Now().Add(200*day))
			c.up(t)
			c.answer(t, admin, "get", "secret", "kept")
			if renew := func() { c.renewCAs(t, func(string) {}) }; masters == 1 {
				renew()
			} else {
				c.underLoad(t, renew)
			}
		})
	}
}
