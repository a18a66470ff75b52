//go:build e2e && upgrade

package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/test/informer"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// rotated starts a cluster whose keys will be changed, by default with three masters.
func rotated(t *testing.T, network string, more ...string) *cluster {
	t.Helper()
	c := newCluster(t, network)
	// A change of the Secrets' key waits until etcd's history no longer has the old ones: by
	// default five minutes.
	dropIn := tempFile(t, "short.yaml", "apiServer: {extraArgs: {etcd-compaction-interval: 20s}}\n")
	c.up(t, append([]string{"--drop-in", dropIn}, more...)...)
	c.waitHealthy(t)
	return c
}

// change runs a command that changes a key, without a time limit.
func (c *cluster) change(t *testing.T, args ...string) result {
	t.Helper()
	r := c.run(t.Context(), args...)
	if r.code != 0 {
		t.Fatal(r)
	}
	return r
}

// underLoad calls do while clients read and write. Requests may only fail on a connection to an API
// server that stops meanwhile. It returns when that happened.
func (c *cluster) underLoad(t *testing.T, do func()) (ends []fault) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var wg sync.WaitGroup
	wg.Go(func() { ends = c.apiServerEnds(ctx) })
	in := informer.Start(t, exec.Command(informer.Program(t), "-strict", c.Kubeconfig()))
	streams := c.startLoad(t, ctx, &wg)
	do()
	stop()
	wg.Wait()
	c.judge(t, streams, ends)
	for _, s := range streams {
		s.checkWrites(t)
		in.Knows(t, s.written())
	}
	in.End(t)
	return ends
}

// apiServerEnds records when API servers stop, until ctx ends.
func (c *cluster) apiServerEnds(ctx context.Context) (ends []fault) {
	before, seen := processes(c.Dir, "kube-apiserver"), time.Now()
	for range sleep.Ticks(ctx, 50*time.Millisecond) {
		now := processes(c.Dir, "kube-apiserver")
		for _, pid := range before {
			if !slices.Contains(now, pid) { // its connections end shortly before it does
				ends = append(ends, fault{what: fmt.Sprintf("the end of API server %d", pid), at: seen.Add(-noticed), by: time.Now()})
			}
		}
		before, seen = now, time.Now()
	}
	return ends
}

// TestRotateSecrets changes the key for Secrets while clients read and write them. The command is
// killed in the middle, and another master continues it.
func TestRotateSecrets(t *testing.T) {
	t.Parallel() // it waits most of the time
	c := rotated(t, "127.0.33.0")
	const many = 150
	var list strings.Builder
	for i := range many {
		fmt.Fprintf(&list, "---\napiVersion: v1\nkind: Secret\nmetadata: {name: s%d}\nstringData: {word: kept%d}\n", i, i)
	}
	must.Get(c.ask(t, admin, list.String(), "create", "-f", "-"))(t)
	c.must(t, "secrets", "rotate", "--root", c.root("m1")).says(t, "Nothing was changed")
	c.encryptedAs(t, "key1")

	c.must(t, "dev", "stop", "m3")
	c.refuses(t, "m3", "secrets", "rotate", "--yes", "--root", c.root("m1"))
	c.must(t, "dev", "start", "m3")
	c.waitHealthy(t)

	ends := c.underLoad(t, func() {
		cut := c.run(t.Context(), "secrets", "rotate", "--yes", "--timeout", "80s", "--root", c.root("m1"))
		if cut.code != exitcode.TimedOut || !strings.Contains(cut.stderr, "to continue, on any master") {
			t.Fatal(cut)
		}
		began := time.Now()
		r := c.change(t, "secrets", "rotate", "--yes", "-o", "json", "--root", c.root("m2"))
		t.Logf("measure: the rest of the change: %.0fs\n%s", time.Since(began).Seconds(), r.stderr)
		var report struct {
			Stage   string
			Masters []string
		}
		if err := json.Unmarshal([]byte(r.stdout), &report); err != nil || report.Stage != "done" || len(report.Masters) != 3 {
			t.Errorf("%v, %v", err, r)
		}
	})
	if len(ends) > 0 {
		t.Errorf("API servers were restarted: %v", ends)
	}
	c.encryptedAs(t, "key2")
	for i, m := range c.masters(t) { // each API server reads each Secret
		server := fmt.Sprintf("https://127.0.33.%d:6444", i+1)
		out, err := c.ask(t, admin, "", "--server", server, "get", "secrets", "-o", "jsonpath={range .items[*]}{.metadata.name} {end}")
		if n := len(regexp.MustCompile(`\bs\d+`).FindAllString(out, -1)); err != nil || n != many {
			t.Errorf("%s reads %d Secrets: %v", m, n, err)
		}
	}
}

// encryptedAs checks that every Secret in etcd is encrypted with the key of that name, and that no
// master has another key.
func (c *cluster) encryptedAs(t *testing.T, key string) {
	t.Helper()
	c.secretsBegin(t, "k8s:enc:secretbox:v1:"+key+":")
	first := ""
	for _, m := range c.masters(t) {
		text, err := os.ReadFile(filepath.Join(c.root(m), "etc", "kubernetes", "encryption.yaml"))
		names := regexp.MustCompile(`name: \w+`).FindAllString(string(text), -1)
		if err != nil || len(names) != 1 || names[0] != "name: "+key || first != "" && string(text) != first {
			t.Errorf("%s has the keys %q, %v", m, names, err)
		}
		first = string(text)
	}
}

// TestRotateServiceAccounts changes the key for service account tokens while clients read and
// write. An old token remains valid until the old key is removed.
func TestRotateServiceAccounts(t *testing.T) {
	c := rotated(t, "127.0.34.0")
	const forever = `{apiVersion: v1, kind: Secret, type: kubernetes.io/service-account-token, metadata: {name: forever, annotations: {kubernetes.io/service-account.name: default}}}`
	c.awaitAnswer(t, "the default service account", time.Minute, admin, "get", "serviceaccount", "default")
	must.Get(c.ask(t, admin, forever, "create", "-f", "-"))(t)
	inSecret := func(not string) (token string) {
		testwait.For(t, "a token in the Secret", time.Minute, func() (err error) {
			if token, err = c.ask(t, admin, "", "get", "secret", "forever", "-o", "go-template={{.data.token | base64decode}}"); err == nil && (!strings.Contains(token, ".") || token == not) {
				err = fmt.Errorf("it has %.20q", token)
			}
			return err
		})
		return token
	}
	old, oldForever := c.answer(t, admin, "create", "token", "default"), inSecret("")
	c.tokenIs(t, old, http.StatusOK)
	c.underLoad(t, func() {
		// All masters must get the new key before any of them signs with it.
		c.change(t, "cert", "rotate-sa", "--yes", "--pause-between", "24h", "--root", c.root("m1")).says(t, "not used before")
		if keys := strings.Count(c.answer(t, admin, "get", "--raw", "/openid/v1/jwks"), `"kid"`); keys != 2 {
			t.Errorf("%d keys are published in the pause", keys)
		}
		if now := c.answer(t, admin, "create", "token", "default"); keyOf(now) != keyOf(old) {
			t.Error("the new key signs in the pause")
		}
		c.change(t, "cert", "rotate-sa", "--yes", "--root", c.root("m2")).says(t, "not used before") // the pause is remembered
		began := time.Now()
		r := c.change(t, "cert", "rotate-sa", "--yes", "--pause-between", "0s", "--root", c.root("m1"))
		t.Logf("measure: a new key that signs: %.0fs\n%s", time.Since(began).Seconds(), r.stderr)
		r.says(t, "default/forever") // it needs the old key
		c.tokenIs(t, old, http.StatusOK)
		c.tokenIs(t, oldForever, http.StatusOK)
		must.Get(c.ask(t, admin, "", "patch", "secret", "forever", "--type=json", "-p", `[{"op":"remove","path":"/data/token"}]`))(t)
		young, youngForever := c.answer(t, admin, "create", "token", "default"), inSecret(oldForever)
		if keyOf(young) == keyOf(old) {
			t.Error("the old key still signs")
		}
		c.change(t, "cert", "rotate-sa", "--yes", "--at-once", "--root", c.root("m3"))
		for token, want := range map[string]int{old: http.StatusUnauthorized, oldForever: http.StatusUnauthorized, young: http.StatusOK, youngForever: http.StatusOK} {
			c.tokenIs(t, token, want)
		}
	})
}

// keyOf returns the part of a token that names the key with which it was signed.
func keyOf(token string) string {
	header, _, _ := strings.Cut(token, ".")
	return header
}

// tokenIs checks the status with which every API server answers a request with that token.
func (c *cluster) tokenIs(t *testing.T, token string, want int) {
	t.Helper()
	_, conf := c.client(t)
	conf.Certificates = nil
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: conf}, Timeout: 20 * time.Second}
	defer client.CloseIdleConnections()
	for i := range c.masters(t) {
		// Every authenticated user may ask for the API's groups.
		req := must.Get(http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+c.Address(i+1)+":6444/apis", nil))(t)
		req.Header.Set("Authorization", "Bearer "+token)
		resp := must.Get(client.Do(req))(t)
		resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("m%d answers %s, want %d", i+1, resp.Status, want)
		}
	}
}

// TestRotateCAs replaces the CAs of etcd and the aggregation layer while clients read and write.
func TestRotateCAs(t *testing.T) {
	c := rotated(t, "127.0.35.0")
	before := map[string]*x509.Certificate{}
	c.underLoad(t, func() {
		for name, file := range map[string]string{"etcd": "etcd/ca", "front-proxy": "front-proxy-ca"} {
			before[file] = c.certificate(t, "m1", file)
			began := time.Now()
			r := c.change(t, "cert", "rotate-ca", name, "--pause-between", "2s", "--yes", "--root", c.root("m2"))
			t.Logf("measure: a new CA for %s: %.0fs\n%s", name, time.Since(began).Seconds(), r.stderr)
			r.says(t, "is not used before") // the first pause
			r.says(t, "is accepted until")  // the second
			c.waitHealthy(t)
		}
	})
	for _, m := range c.masters(t) {
		for leaf, ca := range map[string]string{"etcd/peer": "etcd/ca", "apiserver-etcd-client": "etcd/ca", "hactl/agent": "etcd/ca", "front-proxy-client": "front-proxy-ca"} {
			now := c.certificate(t, m, ca)
			if now.Equal(before[ca]) {
				t.Errorf("%s has the old %s", m, ca)
			}
			if err := c.certificate(t, m, leaf).CheckSignatureFrom(now); err != nil {
				t.Errorf("%s's %s: %v", m, leaf, err)
			}
		}
	}
	published := c.answer(t, admin, "-n", "kube-system", "get", "configmap", "extension-apiserver-authentication", "-o", `go-template={{index .data "requestheader-client-ca-file"}}`)
	if n := strings.Count(published, "BEGIN CERTIFICATE"); n != 1 {
		t.Errorf("extension API servers trust %d CAs", n)
	}
}

// TestRotateWithoutALostMaster loses a master for good. Upgrades and new keys are refused until it is
// removed with the commands that the refusal names.
func TestRotateWithoutALostMaster(t *testing.T) {
	t.Parallel() // it has no clients
	c := rotated(t, "127.0.39.0")
	c.must(t, "dev", "stop", "m3")
	const takeOut = "if m3 is permanently lost: hactl etcd member remove m3, then remove it from cluster.yaml on the others"
	c.refuses(t, takeOut, "cert", "rotate-ca", "front-proxy", "--yes", "--root", c.root("m1"))
	if r := c.run(t.Context(), "upgrade", "plan", "--from", filepath.Dir(c.kubectl), "--name", "m1", "--root", c.root("m1")); r.code != exitcode.Unhealthy || !strings.Contains(r.stdout, takeOut) {
		t.Errorf("an upgrade without m3: %v", r)
	}
	c.must(t, "etcd", "member", "remove", "m3", "--yes", "--root", c.root("m1"))
	for _, m := range []string{"m1", "m2"} {
		const two = "masters: [{name: m1, address: 127.0.39.1}, {name: m2, address: 127.0.39.2}]\n"
		must.Do(t, os.WriteFile(filepath.Join(c.root(m), "etc/hactl/cluster.yaml.d/90-two.yaml"), []byte(two), 0o600))
	}
	before := c.certificate(t, "m1", "front-proxy-ca")
	t.Log(c.change(t, "cert", "rotate-ca", "front-proxy", "--at-once", "--yes", "--root", c.root("m2")))
	if c.certificate(t, "m1", "front-proxy-ca").Equal(before) {
		t.Error("it is the old CA")
	}
}

// TestRotateKubernetesCA replaces the API's CA while clients read, write and watch. As the command
// says, they only have to use a new kubeconfig in between.
func TestRotateKubernetesCA(t *testing.T) {
	c := rotated(t, "127.0.36.0")
	before := c.certificate(t, "m1", "ca")
	c.must(t, "cert", "rotate-ca", "kubernetes", "--root", c.root("m1")).says(t, "What users have to do")
	_, former := c.client(t)
	rotate := func(m string, flags ...string) {
		began := time.Now()
		r := c.change(t, append([]string{"cert", "rotate-ca", "kubernetes", "--yes", "--root", c.root(m)}, flags...)...)
		t.Logf("measure: a new CA for Kubernetes, on %s: %.0fs\n%s", m, time.Since(began).Seconds(), r.stderr)
	}
	c.underLoad(t, func() { rotate("m1") })
	c.apiKnows(t, former, true)
	c.up(t) // it copies admin.conf
	c.underLoad(t, func() { rotate("m3", "--at-once") })
	c.waitHealthy(t)

	c.apiKnows(t, former, false)
	now := c.certificate(t, "m1", "ca")
	if now.Equal(before) {
		t.Error("it is the old CA")
	}
	for _, m := range c.masters(t) {
		for _, leaf := range []string{"apiserver", "apiserver-kubelet-client", "scheduler", "controller-manager"} {
			if err := c.certificate(t, m, leaf).CheckSignatureFrom(now); err != nil {
				t.Errorf("%s's %s: %v", m, leaf, err)
			}
		}
	}
	if text := c.answer(t, admin, "get", "configmap", "kube-root-ca.crt", "-o", `go-template={{index .data "ca.crt"}}`); strings.TrimSpace(text) != strings.TrimSpace(string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: now.Raw}))) {
		t.Errorf("pods trust\n%s", text)
	}
}

// apiKnows checks whether every API server accepts the client certificate in conf.
func (c *cluster) apiKnows(t *testing.T, conf *tls.Config, want bool) {
	t.Helper()
	conf = conf.Clone()
	conf.InsecureSkipVerify = true // only the server's decision matters here
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: conf}, Timeout: 20 * time.Second}
	defer client.CloseIdleConnections()
	for i := range c.masters(t) {
		resp := must.Get(client.Get("https://" + c.Address(i+1) + ":6444/apis"))(t)
		resp.Body.Close()
		if (resp.StatusCode == http.StatusOK) != want {
			t.Errorf("m%d answers a client of the old CA %s", i+1, resp.Status)
		}
	}
}
