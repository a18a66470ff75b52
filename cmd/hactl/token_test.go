package main

import (
	"bytes"
	"encoding/json"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/jointoken"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/pki/token"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/parallel"
)

// tokenMaster is a master with etcd, on which token commands run.
type tokenMaster struct {
	*testing.T
	layout layout.Layout
	etcd   *etcdtest.Cluster // nil: none yet
	orders *token.Store
}

func newTokenMaster(t *testing.T) *tokenMaster {
	t.Helper()
	m := &tokenMaster{T: t, layout: rootWith(t, clusterOf("10.0.0.1", "10.0.0.2", "10.0.0.3")), etcd: etcdtest.Start(t, 1, etcdtest.Options{})}
	store := must.Get(pki.New(pki.Config{Dir: m.layout.PKI()}))(m.T)
	must.Get(store.EnsureGossipKey())(m.T)
	key := must.Get(store.ReadGossipKey())(m.T)
	m.orders = must.Get(token.New(m.etcd.Client(), key, "prod"))(m.T)
	return m
}

func (m *tokenMaster) run(args ...string) (stdout, stderr string, err error) {
	place := []string{"token", args[0], "--root", m.layout.Root}
	if m.etcd != nil {
		place = append(place, "--etcd-servers", m.etcd.Endpoints()[0])
	}
	return testEnv(nil).capture(m.Context(), "", append(place, args[1:]...)...)
}

func (m *tokenMaster) must(want string, args ...string) {
	m.Helper()
	out, talk, err := m.run(args...)
	if err != nil || !strings.Contains(out+talk, want) || strings.Contains(out+talk, "hactl1.") {
		m.Fatalf("token %v: %v, want %q and no token:\n%s%s", args, err, want, out, talk)
	}
}

func (m *tokenMaster) refuse(code int, want string, args ...string) {
	m.Helper()
	_, _, err := m.run(args...)
	if exitcode.Of(err) != code || !strings.Contains(err.Error(), want) {
		m.Errorf("token %v: %v (code %d), want code %d and %q", args, err, exitcode.Of(err), code, want)
	}
}

// ls returns the only row of `token ls -o json`.
func (m *tokenMaster) ls() jointoken.Info {
	m.Helper()
	out, _, err := m.run("ls", "-o", "json", "--timeout", "3s")
	must.Do(m.T, err)
	var r jointoken.Report
	if err := json.Unmarshal([]byte(out), &r); err != nil || len(r.Tokens) != 1 || strings.Contains(out, "hactl1.") {
		m.Fatalf("%v:\n%s", err, out)
	}
	return r.Tokens[0]
}

func (m *tokenMaster) file() string {
	m.Helper()
	return must.Get(pki.ReadToken(m.layout.TokenFile()))(m.T)
}

func TestTokenCommands(t *testing.T) {
	m := newTokenMaster(t)
	if r := m.ls(); r.Status != jointoken.Missing || !r.Confirmed || r.Problem != "" {
		t.Errorf("before there is one: %+v", r)
	}
	m.must("would give all 3 masters a new token, valid until", "rotate", "--dry-run")
	if r := m.ls(); r.Status != jointoken.Missing {
		t.Errorf("after a dry run: %+v", r)
	}

	m.must("the token is now", "rotate", "--ttl", "2h")
	first := m.file()
	if fi, err := os.Stat(m.layout.TokenFile()); err != nil || fi.Mode().Perm() != 0o600 {
		t.Errorf("the token file: %v, %v", fi, err)
	}
	print := must.Get(pki.TokenFingerprint(first))(m.T)
	r := m.ls()
	if r.Status != jointoken.Valid || !r.Confirmed || r.Fingerprint != print || r.Until == nil {
		t.Errorf("rotated: %+v", r)
	} else if left := time.Until(*r.Until); left > 2*time.Hour || left < time.Hour {
		t.Errorf("it is good for %v, want 2h", left)
	}
	m.must(print, "ls")

	m.must("indefinitely", "rotate", "--ttl", "0")
	must.Do(m.T, m.orders.Verify(t.Context(), m.file()))
	if r := m.ls(); r.Until != nil || r.Status != jointoken.Valid {
		t.Errorf("without an end: %+v", r)
	}
	// A master that missed the rotation has an invalid token.
	must.Do(m.T, os.WriteFile(m.layout.TokenFile(), []byte(first+"\n"), 0o600))
	if r := m.ls(); r.Status != jointoken.Replaced || !r.Confirmed || !strings.Contains(r.Problem, "replaced on") {
		t.Errorf("an old one: %+v", r)
	}

	m.refuse(exitcode.Refused, "terminal", "revoke")
	m.must("would remove the token from all 3 masters", "revoke", "--dry-run")
	m.file()
	m.must("revoked", "revoke", "--yes")
	if text, err := os.ReadFile(m.layout.TokenFile()); err != nil || len(text) > 0 {
		t.Errorf("the revoked token is still there, or its file is not: %v", err)
	}
	if r := m.ls(); r.Status != jointoken.Missing || !strings.Contains(r.Problem, "revoked on") {
		t.Errorf("revoked: %+v", r)
	}
	m.must("revoked", "revoke", "--yes") // again
	m.must("the token is now", "rotate")

	must.Do(m.T, os.WriteFile(m.layout.TokenFile(), []byte(pki.NewToken(time.Now().Add(-time.Hour))), 0o600))
	must.Do(m.T, os.Chmod(m.layout.TokenFile(), 0o644))
	if r := m.ls(); r.Status != jointoken.Unusable || !strings.Contains(r.Problem, "others can read") {
		t.Errorf("for all to read: %+v", r)
	}
	m.refuse(exitcode.Usage, "want a minute or more", "rotate", "--ttl", "5s")
	m.refuse(exitcode.Usage, "unknown output", "ls", "-o", "xml")
}

func TestTokenExpired(t *testing.T) {
	m := newTokenMaster(t)
	must.Do(m.T, os.WriteFile(m.layout.TokenFile(), []byte(pki.NewToken(time.Now().Add(-time.Hour))), 0o600))
	if r := m.ls(); r.Status != jointoken.Expired || !r.Confirmed {
		t.Errorf("%+v", r)
	}
	m.must("expired", "ls")
}

func TestTokenWithoutEtcd(t *testing.T) {
	if parallel.InChild(t) {
		return
	}
	m := newTokenMaster(t)
	m.must("the token is now", "rotate")
	before := m.file()
	m.etcd.Members[0].Stop()
	for _, args := range [][]string{{"rotate"}, {"rotate", "--dry-run"}, {"revoke", "--yes"}} {
		if _, _, err := m.run(append(args, "--timeout", "1s")...); exitcode.Of(err) != exitcode.Unreachable {
			t.Errorf("%v: %v (code %d)", args, err, exitcode.Of(err))
		}
	}
	if m.file() != before {
		t.Error("the file was changed though etcd was not told")
	}
	if r := m.ls(); r.Status != jointoken.Valid || r.Confirmed || r.Problem == "" {
		t.Errorf("%+v, want valid as far as is known", r)
	}
}

// The format is stable; docs/reference/json.md shows it.
func TestTokenJSON(t *testing.T) {
	until := time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)
	var out bytes.Buffer
	err := writeJSON(&out, jointoken.Report{Tokens: []jointoken.Info{
		{File: "/etc/hactl/token", Fingerprint: "2f6a01bc", Until: &until, Status: jointoken.Valid, Confirmed: true},
		{File: "/etc/hactl/token", Status: jointoken.Missing, Problem: "revoked on m1 at 2026-11-22T12:00:00Z"},
	}})
	must.Do(t, err)
	sameAsFile(t, "testdata/token-ls.json", out.String())
}

func TestTokenTable(t *testing.T) {
	until := time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)
	var out bytes.Buffer
	for _, r := range []jointoken.Info{
		{File: "/etc/hactl/token", Fingerprint: "2f6a01bc", Until: &until, Status: jointoken.Valid},
		{File: "/etc/hactl/token", Status: jointoken.Missing, Problem: "revoked on m1"},
		{File: "/etc/hactl/token", Fingerprint: "2f6a01bc", Status: jointoken.Valid},
	} {
		must.Do(t, printToken(&out, r, until.Add(-90*time.Minute)))
	}
	want := `FILE              TOKEN     UNTIL                 LEFT     STATUS  NOTE
/etc/hactl/token  2f6a01bc  2026-11-23T12:00:00Z  1h30m0s  valid   -
FILE              TOKEN  UNTIL  LEFT  STATUS   NOTE
/etc/hactl/token  -      -      -     missing  revoked on m1
FILE              TOKEN     UNTIL   LEFT  STATUS  NOTE
/etc/hactl/token  2f6a01bc  no end  -     valid   -
`
	if out.String() != want {
		t.Errorf("got\n%s", out.String())
	}
}

// Between `token create` and `bootstrap` there is a token, but no cluster yet.
func TestTokenBeforeTheCluster(t *testing.T) {
	l := rootWith(t, clusterOf("10.0.0.1"))
	m := &tokenMaster{T: t, layout: l}
	if r := m.ls(); r.Status != jointoken.Missing || r.Confirmed {
		t.Errorf("without a token: %+v", r)
	}
	must.Do(m.T, pki.WriteToken(l.TokenFile(), pki.NewToken(time.Now().Add(time.Hour))))
	if r := m.ls(); r.Status != jointoken.Valid || r.Confirmed || !strings.Contains(r.Problem, "not a master yet") {
		t.Errorf("with one: %+v", r)
	}
}
