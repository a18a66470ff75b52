//go:build e2e && upgrade

package e2e

import (
	"bufio"
	"bytes"
	"context"
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
	"golang.org/x/crypto/nacl/secretbox"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/mesh"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/pki/rotation"
	"github.com/hactl/hactl/internal/pki/token"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// killedAt runs a command, calls each function when the command prints its text, and kills it at the text last.
func (c *cluster) killedAt(t *testing.T, last string, at map[string]func(), args ...string) {
	t.Helper()
	cmd := c.Command(t.Context(), args...)
	lines := bufio.NewScanner(must.Get(cmd.StderrPipe())(t))
	must.Do(t, cmd.Start())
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
	disk       layout.Layout
	tokens     map[string]string // bearer tokens, by kind
	backupsKey string
}

// foreignToken is a bootstrap token that hactl has not created, and that is of no use to a worker.
const foreignToken = `{apiVersion: v1, kind: Secret, type: bootstrap.kubernetes.io/token, metadata: {name: bootstrap-token-abcdef, namespace: kube-system},
  stringData: {token-id: abcdef, token-secret: 0123456789abcdef, usage-bootstrap-authentication: "true"}}`

// copyOf returns what a master knows now.
func (c *cluster) copyOf(t *testing.T, m string) formerMaster {
	t.Helper()
	own := m + "/etc/kubernetes/admin.conf"
	must.Get(c.ask(t, own, foreignToken, "create", "-f", "-"))(t)
	c.must(t, "token", "rotate", "--yes", "--root", c.root(m))
	from := layout.Layout{Root: c.root(m)}
	f := formerMaster{layout.Layout{Root: t.TempDir()}, map[string]string{
		"a pod's token":           c.answer(t, own, "create", "token", "pod", "--duration=10h"),
		"a worker's token":        must.Get(joining.ParseTicket(c.must(t, "token", "create", "--worker", "--root", from.Root).stdout))(t).Token,
		"another bootstrap token": "abcdef.0123456789abcdef",
	}, tempFile(t, "key", c.must(t, "backup", "key", "--root", from.Root).stdout)}
	err := os.CopyFS(f.disk.PKI(), os.DirFS(from.PKI()))
	must.Do(t, errors.Join(err, os.WriteFile(kube.EncryptionFile(f.disk), must.Get(os.ReadFile(kube.EncryptionFile(from)))(t), 0o600)))
	return f
}

// gossips returns an error unless a master answers a ping that is encrypted with the former master's key.
func (f formerMaster) gossips(t *testing.T, cluster *config.Cluster, m config.Master) error {
	key := must.Get(pki.ParseGossipKey(must.Get(os.ReadFile(filepath.Join(f.disk.PKI(), pki.GossipKeyFile)))(t)))(t)
	conf := must.Get(mesh.Config{Name: "former", Cluster: cluster.Name, Bind: "127.0.0.1:0", Key: key, Logger: logging.Discard(), OnWarning: func() {}}.MemberlistConfig())(t)
	conf.ProbeInterval, conf.ProbeTimeout = 10*time.Second, 10*time.Second
	node := must.Get(memberlist.Create(conf))(t)
	_, err := node.Ping(m.Name, net.UDPAddrFromAddrPort(netip.MustParseAddrPort(cluster.GossipAddress(m))))
	return errors.Join(err, node.Shutdown())
}

// decrypts returns an error unless the former master's key opens a Secret as etcd has it.
func (f formerMaster) decrypts(t *testing.T, stored []byte) error {
	text := regexp.MustCompile(`secret: "?([\w+/=]+)`).FindSubmatch(must.Get(os.ReadFile(kube.EncryptionFile(f.disk)))(t))[1]
	key := must.Get(base64.StdEncoding.DecodeString(string(text)))(t)
	box := bytes.SplitN(stored, []byte(":"), 6)[5] // after k8s:enc:secretbox:v1:NAME:
	if _, ok := secretbox.Open(nil, box[24:], (*[24]byte)(box), (*[32]byte)(key)); !ok {
		return errors.New("it has another key")
	}
	return nil
}

// can returns what the former master's keys are still good for, and what not. base is a full backup with changes after it.
func (f formerMaster) can(t *testing.T, c *cluster, base string) (can, cannot []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	note := func(what string, err error) {
		if err == nil {
			can = append(can, what)
		} else {
			t.Logf("%s: %v", what, err)
			cannot = append(cannot, what)
		}
	}
	m1 := layout.Layout{Root: c.root("m1")}
	cluster, etcd, err := connect.Cluster(m1)
	must.Do(t, err)
	defer etcd.Close()
	// It trusts the present CAs, so that only the servers' decisions count.
	get := func(url, cert, ca string, header ...string) error {
		files := pki.Files{CA: filepath.Join(m1.PKI(), ca)}
		if cert != "" {
			files.Cert, files.Key = filepath.Join(f.disk.PKI(), cert+".crt"), filepath.Join(f.disk.PKI(), cert+".key")
		}
		client := &http.Client{Transport: &http.Transport{TLSClientConfig: must.Get(pki.ClientTLS(files))(t), ForceAttemptHTTP2: cert != "etcd/peer"}}
		defer client.CloseIdleConnections()
		req := must.Get(http.NewRequestWithContext(ctx, http.MethodGet, url, nil))(t)
		if header != nil {
			req.Header.Set(header[0], header[1])
		}
		resp, err := client.Do(req)
		if err == nil && resp.Body.Close() == nil && resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusUnsupportedMediaType { // etcd wants gRPC
			err = errors.New(resp.Status)
		}
		return err
	}
	for _, m := range cluster.Masters {
		at, api := "https://"+m.Address, "https://"+cluster.APIServerAddress(m)+"/apis"
		note("use etcd on "+m.Name, get(at+":2379/version", "apiserver-etcd-client", "etcd/ca.crt"))
		note("be etcd's peer on "+m.Name, get(at+":2380/version", "etcd/peer", "etcd/ca.crt"))
		note("use the agent on "+m.Name, get(at+":9443/livez", "hactl/admin", "etcd/ca.crt"))
		note("use the API with a certificate on "+m.Name, get(api, "controller-manager", "ca.crt"))
		note("use the API as the front proxy on "+m.Name, get(api, "front-proxy-client", "ca.crt", "X-Remote-User", "anybody"))
		for kind, token := range f.tokens {
			note("use the API with "+kind+" on "+m.Name, get(api, "", "ca.crt", "Authorization", "Bearer "+token))
		}
		note("gossip with "+m.Name, f.gossips(t, cluster, m))
		conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", m.Address+":7947")
		if note("ask to join on "+m.Name, err); err == nil {
			_ = conn.Close()
		}
	}

	// It is handed etcd's data and the new backups.
	note("read a Secret", f.decrypts(t, must.Get(etcd.Get(ctx, "/registry/secrets/default/login"))(t).Kvs[0].Value))
	key := must.Get(connect.GossipKey(f.disk))(t)
	_, err = must.Get(token.New(etcd, key, cluster.Name))(t).Get(ctx)
	note("read the join token", err)
	_, err = must.Get(rotation.NewStore(etcd, key, cluster.Name, "etcd"))(t).Get(ctx)
	note("read the keys of rotations", err)
	store := must.Get(addons.NewStore(etcd, key))(t)
	_, err = store.Objects(ctx, must.Get(store.Get(ctx, "login"))(t).Record)
	note("read an add-on's Secret", err)
	file := filepath.Join(t.TempDir(), "now.age")
	c.must(t, "backup", "save", file, "--root", m1.Root)
	_, err = c.Hactl(ctx, "backup", "verify", "--identity", f.backupsKey, file)
	note("open a new backup", err)
	now := must.Get(etcd.Get(ctx, layout.KeyProbe))(t).Header.Revision
	testwait.For(t, "the continuous backup to have the latest change", 3*time.Minute, func() error { return c.changesUpTo(ctx, now, base, "--root", m1.Root) })
	note("read new changes in the continuous backup", c.changesUpTo(ctx, now, base, "--identity", f.backupsKey))
	return can, cannot
}

// canDoAll waits until each attempt succeeds. New tokens take a moment to reach every master.
func (f formerMaster) canDoAll(t *testing.T, c *cluster, base string) {
	t.Helper()
	testwait.For(t, "the present keys to be good for everything", 2*time.Minute, func() error {
		if _, cannot := f.can(t, c, base); len(cannot) > 0 {
			return fmt.Errorf("they cannot %q", cannot)
		}
		return nil
	})
}

// changesUpTo returns an error unless the changes after a full backup can be read up to a revision.
func (c *cluster) changesUpTo(ctx context.Context, revision int64, base string, flags ...string) error {
	r := c.run(ctx, append([]string{"backup", "verify", "-o", "json", "--to", "latest", "dir://" + base}, flags...)...)
	var report struct{ To struct{ Revision int64 } }
	if err := json.Unmarshal([]byte(r.stdout), &report); err != nil || r.code != 0 || report.To.Revision < revision {
		return fmt.Errorf("they end at revision %d, before %d: exit %d\n%s", report.To.Revision, revision, r.code, r.stderr)
	}
	return nil
}

// nothingLeftOn checks that no master still has a shared secret of the former one, or a certificate that its CAs have signed.
func (f formerMaster) nothingLeftOn(t *testing.T, c *cluster) {
	t.Helper()
	old := must.Get(master.ReadSecrets(f.disk, nil))(t)
	cas := x509.NewCertPool()
	for _, text := range old {
		cas.AppendCertsFromPEM(text)
	}
	for _, m := range c.masters(t) {
		l := layout.Layout{Root: c.root(m)}
		for name, text := range must.Get(master.ReadSecrets(l, nil))(t) {
			if bytes.Equal(text, old[name]) {
				t.Errorf("%s has the old %s", m, name)
			}
		}
		for _, file := range slices.Concat(must.Get(filepath.Glob(l.PKI()+"/*.*"))(t), must.Get(filepath.Glob(l.PKI()+"/*/*.*"))(t)) {
			for block, rest := pem.Decode(must.Get(os.ReadFile(file))(t)); block != nil; block, rest = pem.Decode(rest) {
				if block.Type != "CERTIFICATE" {
					continue
				}
				if _, err := must.Get(x509.ParseCertificate(block.Bytes))(t).Verify(x509.VerifyOptions{Roots: cas, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}); err == nil {
					t.Errorf("%s has a certificate of an old CA", file)
				}
			}
		}
	}
}

// TestRotateAll replaces all keys, while the command, an agent and a master fail. Afterwards a copy of the old keys is
// good for nothing but old backups, and those still lead to a working cluster. Its mutant is the cluster before the
// rotation, which must accept each of the attempts.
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
	c.answer(t, admin, "create", "serviceaccount", "pod") // the default one may not exist yet
	var bases []string
	testwait.For(t, "the first full backup", 5*time.Minute, func() error {
		if bases, _ = filepath.Glob(filepath.Join(m1, "var/backups/hactl/*.tar.zst.age")); len(bases) == 0 {
			return errors.New("there is none")
		}
		return nil
	})
	oldBackup := filepath.Join(t.TempDir(), "old.age")
	c.must(t, "backup", "save", oldBackup, "--root", m1)
	former := c.copyOf(t, last)
	c.answer(t, admin, "-n", "kube-system", "create", "secret", "generic", "bootstrap-token-unlike") // only its name is a token's
	if r := c.must(t, "cert", "rotate-all", "--dry-run", "--root", m1); !strings.Contains(r.stderr, "Nothing was changed") || !strings.Contains(r.stderr, "S3") {
		t.Error(r)
	}
	former.canDoAll(t, c, bases[0])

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
	if can, _ := former.can(t, c, bases[0]); len(can) > 0 {
		t.Errorf("the former master can still %q", can)
	}
	former.nothingLeftOn(t, c)
	c.answer(t, "m1/etc/kubernetes/admin.conf", "-n", "kube-system", "get", "secret", "bootstrap-token-unlike")
	c.must(t, "backup", "verify", "--root", m1, oldBackup) // with the new key
	if r := c.must(t, "token", "ls", "-o", "json", "--root", m1); !strings.Contains(r.stdout, "revoked") || strings.Contains(r.stdout, "workers") {
		t.Errorf("tokens are left: %v", r)
	}
	c.copyOf(t, last).canDoAll(t, c, bases[0]) // so the refusals were due to the keys
	if r := c.must(t, "cert", "rotate-all", "--dry-run", "-o", "json", "--root", m1); strings.Count(r.stdout, "pending") != 6 {
		t.Errorf("after the next theft, the command would leave keys out: %v", r)
	}
	c.must(t, "addon", "diff", "login", "--root", m1)
	t.Log(c.must(t, "backup", "verify", "--restore", "--to", "latest", "--root", m1, "dir://"+bases[0]))

	c.must(t, "dev", "down")
	c.must(t, "restore", oldBackup, "--identity", former.backupsKey, "--root", m1, "--name", "m1", "--yes").says(t, "hactl cert rotate-all") // the stolen keys are back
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
		block, _ := pem.Decode(must.Get(os.ReadFile(filepath.Join(c.root("m1"), "etc/kubernetes/pki", name+".key")))(t))
		key := must.Get(x509.ParsePKCS8PrivateKey(block.Bytes))(t).(crypto.Signer)
		cert.NotAfter = end
		text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: must.Get(x509.CreateCertificate(rand.Reader, cert, cert, key.Public(), key))(t)})
		for _, m := range c.masters(t) {
			file := filepath.Join(c.root(m), "etc/kubernetes/pki", name+".crt")
			must.Do(t, errors.Join(os.WriteFile(file, text, 0o644), os.RemoveAll(file+pki.BeforeRenewal)))
		}
	}
	for _, m := range c.masters(t) {
		c.must(t, "cert", "renew", "--root", c.root(m))
	}
	up := c.Command(t.Context(), "dev", "up") // it waits in vain while the CAs are about to expire
	must.Do(t, up.Start())
	defer func() { _ = up.Process.Kill(); _ = up.Wait() }()
	for _, m := range c.masters(t) {
		c.awaitAnswer(t, "the API of "+m, 5*time.Minute, m+"/etc/kubernetes/admin.conf", "get", "--raw", "/readyz")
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
	want := must.Get(os.ReadFile(filepath.Join(c.root("m1"), "etc/kubernetes/pki/ca.crt")))(t)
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
			c.refuses(t, "cert renew-ca", "cert", "renew", "--root", m1)
			t.Log(c.run(t.Context(), "status", "--root", m1))
			c.renewCAs(t, func(m string) { c.run(t.Context(), "dev", "kill", m, "hactl-agent") })
			c.answer(t, "m1/etc/kubernetes/admin.conf", "get", "secret", "kept")

			c.must(t, "dev", "down")
			c.must(t, "restore", file, "--root", m1, "--name", "m1", "--yes").says(t, "CAs that have expired")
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
