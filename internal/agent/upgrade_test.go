package agent

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/logging"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/upgrade"
	"github.com/hactl/hactl/internal/status"
	"github.com/hactl/hactl/test/must"
)

// Only the master whose turn it is starts its part.
func TestUpgradeStartsOnTheNextMaster(t *testing.T) {
	begun := must.Get(upgrade.New("v1.35.4", "v1.36.1", []string{"m2", "m1"}))(t)
	paused := begun
	paused.Paused = &upgrade.Pause{By: "somebody"}
	for _, c := range []struct {
		what, self string
		record     upgrade.Record
		err        error
		starts     bool
	}{
		{"the first", "m2", begun, nil, true},
		{"not yet", "m1", begun, nil, false},
		{"paused", "m2", paused, nil, false},
		{"no upgrade", "m2", upgrade.Record{}, upgrade.ErrNone, false},
		{"etcd is silent", "m2", begun, errors.New("silent"), false},
	} {
		starts := false
		u := upgradeFollower{
			Name: c.self, Logger: logging.Discard(),
			Read:  func(context.Context) (upgrade.Record, error) { return c.record, c.err },
			Start: func(context.Context) error { starts = true; return nil },
		}
		err := u.check(t.Context())
		if silent := c.err != nil && !errors.Is(c.err, upgrade.ErrNone); starts != c.starts || (err != nil) != silent {
			t.Errorf("%s: starts %v, %v", c.what, starts, err)
		}
	}
}

// The cluster's status mentions an upgrade once.
func TestUpgradeIsReported(t *testing.T) {
	now := time.Now()
	begun := must.Get(upgrade.New("v1.35.4", "v1.36.1", []string{"m2", "m1"}))(t)
	waits, failed, ended := begun, begun, begun
	waits.Masters = slices.Clone(begun.Masters)
	for i := range waits.Masters {
		waits.Masters[i].Ready = "v1.36.1"
	}
	waits.Masters[0].APIServer, waits.Masters[0].Changed, waits.Canary = "v1.36.1", now, upgrade.In(time.Minute)
	failed.Failed = &upgrade.Failure{Master: "m1", Part: upgrade.APIServer, Why: "exit status 1"}
	ended.Ended = now
	for _, c := range []struct {
		what, self string
		record     upgrade.Record
		err        error
		want       string
	}{
		{"at work", "m2", begun, nil, "Kubernetes becomes v1.36.1: m2 is upgrading"},
		{"by one master", "m1", begun, nil, ""},
		{"waits", "m2", waits, nil, "Kubernetes becomes v1.36.1: m1 waits until "},
		{"failed", "m2", failed, nil, "the upgrade of Kubernetes to v1.36.1 has stopped: kube-apiserver of m1: exit status 1"},
		{"ended", "m2", ended, nil, ""},
		{"none", "m2", upgrade.Record{}, upgrade.ErrNone, ""},
	} {
		u := upgradeFollower{
			Name: c.self, Logger: logging.Discard(),
			Read:  func(context.Context) (upgrade.Record, error) { return c.record, c.err },
			Start: func(context.Context) error { return nil },
		}
		if err := u.check(t.Context()); err != nil {
			t.Error(err)
		}
		text := ""
		for _, n := range u.Notices() {
			text += n.Text
		}
		if c.want == "" && text != "" || !strings.HasPrefix(text, c.want) {
			t.Errorf("%s: %q, want %q", c.what, text, c.want)
		}
	}
}

// A master of hactl dev that was created from a real cluster's backup starts nothing on the
// machine.
func TestUpgradeOfMastersUnderAFolder(t *testing.T) {
	dir := t.TempDir()
	called := filepath.Join(dir, "called")
	for _, program := range []string{"systemctl", "systemd-run"} {
		must.Do(t, os.WriteFile(filepath.Join(dir, program), []byte("#!/bin/sh\n: > "+called+"\nexit 1\n"), 0o755))
	}
	t.Setenv("PATH", dir)
	for underSystemd, l := range map[bool]layout.Layout{false: {}, true: {Root: dir}} {
		err := startUpgrade(t.Context(), underSystemd, l, "m1")
		if _, missing := os.Stat(called); err == nil || missing == nil {
			t.Errorf("root %q: %v; systemd was asked: %v", l.Root, err, missing == nil)
		}
	}
}

func TestAnEmulationIsReportedBetweenTheSteps(t *testing.T) {
	u := &upgradeFollower{Name: "m2", Kubernetes: config.Kubernetes{Version: "v1.37.3", Emulation: config.Emulating("v1.36.3")}}
	if got := u.Notices(); len(got) != 1 || got[0].Code != status.CodeUpgradeNotFinal {
		t.Errorf("%+v", got)
	}
	u.known = upgrade.Record{Format: 3, Masters: []upgrade.Master{{Name: "m1"}}}
	if got := u.Notices(); len(got) > 0 {
		t.Errorf("during a step: %+v", got)
	}
	u.known, u.Kubernetes.Version = upgrade.Record{}, "v1.36.3"
	if got := u.Notices(); len(got) > 0 {
		t.Errorf("after a restore to the old release: %+v", got)
	}
}
