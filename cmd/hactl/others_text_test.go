package main

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/lease/etcdlock"
	"github.com/hactl/hactl/internal/ops/singleton"
	"github.com/hactl/hactl/internal/ops/watchdogs"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/status/event"
	"github.com/hactl/hactl/test/must"
)

// Names that come from others can neither control the terminal nor forge a row.
func TestOthersTextStaysText(t *testing.T) {
	const evil = "m9\x1b[2J\nm1  leader\u202e"
	now := time.Now()
	for name, print := range map[string]func(*strings.Builder) error{
		"singletons": func(b *strings.Builder) error {
			return singleton.Table(b, []etcdlock.Info{{Name: "x", Holder: evil, MoveTo: evil, Waiting: []etcdlock.Candidate{{Name: evil}}}}, now)
		},
		"events": func(b *strings.Builder) error {
			return event.Table(b, []event.Event{{Master: evil, Reason: evil, Detail: evil}}, true)
		},
		"certificates": func(b *strings.Builder) error {
			return printCerts(b, []pki.Cert{{File: "x.crt", Subject: evil, Status: pki.StatusOK, Problem: evil}}, now)
		},
		"members": func(b *strings.Builder) error {
			return printMembers(b, []etcdadmin.MemberStatus{{Name: evil, Error: evil}})
		},
		"watchdogs": func(b *strings.Builder) error {
			return printWatchdogs(b, watchdogs.Report{
				Watchdogs: []*api.WatchdogStatus{{}}, Unreachable: []watchdogs.Unreachable{{Master: evil, Error: evil}},
			}, false, now)
		},
	} {
		var b strings.Builder
		must.Do(t, print(&b))
		if lines := strings.Count(b.String(), "\n"); lines != 2 || strings.ContainsAny(b.String(), "\x1b\u202e") || !strings.Contains(b.String(), "m9 [2J m1 leader") {
			t.Errorf("%s: %q", name, b.String())
		}
	}
}

// One long error does not move the other columns out of sight.
func TestALongErrorIsInTheLastColumn(t *testing.T) {
	long := strings.Repeat("it failed ", 20)
	var b strings.Builder
	must.Do(t, event.Table(&b, []event.Event{{Unit: "a", Result: "ok", Detail: "as asked"}, {Unit: "b", Result: long, Took: 2, Detail: "m1"}}, true))
	header, rows, _ := strings.Cut(b.String(), "\n")
	if detail := strings.Index(header, "DETAIL"); detail > 100 || !strings.Contains(rows, "failed after 2.0s  m1: it failed it failed") {
		t.Errorf("DETAIL begins at %d:\n%s", detail, b.String())
	}
}

// A balancer's status contains more than its table.
func TestLBStatusIsText(t *testing.T) {
	const evil = "m9\x1b[2J\u202e"
	now := time.Now()
	s := lb.Status{
		Name: evil + "\nm8", Why: evil + "\nx", Listen: []string{evil + "\nx"}, Check: evil + "\nx", ListErr: evil + "\n" + evil, FilesErr: evil + "\nx",
		Unresolved: []lb.UnresolvedBackend{{Name: evil + "\nx", Address: evil + "\nx", Err: evil + "\nx"}},
	}
	var b strings.Builder
	must.Do(t, printLBStatus(&b, s, now))
	if lines := strings.Count(b.String(), "\n"); lines != 9 || strings.ContainsAny(b.String(), "\x1b\u202e") {
		t.Errorf("%d lines: %q", lines, b.String())
	}
}

// Anybody with the public key can write a backup, with any cluster name.
func TestVerifiedBackupIsText(t *testing.T) {
	id, err := age.GenerateX25519Identity()
	must.Do(t, err)
	dir := t.TempDir()
	file, key := filepath.Join(dir, "x"), filepath.Join(dir, "key")
	var sealed bytes.Buffer
	_, err = backup.Write(&sealed, []age.Recipient{id.Recipient()}, backup.Content{
		Manifest: backup.Manifest{Cluster: "prod\x1b[2J\n", ID: "1a2b3c4d", EtcdID: "f00", Made: time.Now(), MadeBy: "m1\u202e\n", Source: "m1", Revision: 7, Keys: 5},
		Snapshot: func(begin func(int64) (io.Writer, error)) (string, error) {
			_, err := begin(0)
			return fmt.Sprintf("%x", sha256.Sum256(nil)), err
		},
	})
	must.Do(t, errors.Join(err, os.WriteFile(file, sealed.Bytes(), 0o600), os.WriteFile(key, []byte(id.String()+"\n"), 0o600)))
	var out bytes.Buffer
	must.Do(t, testEnv(&out).run(t.Context(), "backup", "verify", "--root", dir, "--identity", key, file))
	if strings.Count(out.String(), "\n") != 1 || strings.ContainsAny(out.String(), "\x1b\u202e") || !strings.Contains(out.String(), "prod [2J at revision 7") {
		t.Errorf("%q", out.String())
	}
}
