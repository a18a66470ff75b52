package drill

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
	"github.com/hactl/hactl/test/must"
)

// pid1 records what it was asked to do.
type pid1 struct{ got systemd.Helper }

func (p *pid1) StartHelper(_ context.Context, h systemd.Helper) error { p.got = h; return nil }
func (p *pid1) Stop(context.Context, string) error                    { return units.ErrNoUnit }

// systemd ends a network failure, whatever happens to this process.
func TestTheNetworkHealsByItself(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	p := &pid1{}
	m := &Machine{Systemd: p, Ports: []int{6443, 2380, 6443}}
	if err := m.Harm(t.Context(), CutNetwork, time.Minute); err == nil || !strings.Contains(err.Error(), "package nftables") || p.got.Exec != nil {
		t.Fatalf("without nft: %v, and did %v", err, p.got)
	}
	for _, name := range []string{"nft", "sleep"} {
		writeProgram(t, dir, name)
	}
	for _, a := range []Action{CutNetwork, SlowNetwork} {
		must.Do(t, m.Harm(t.Context(), a, time.Minute))
		before := strings.ReplaceAll(strings.Join(p.got.Before, " "), dir, "") // its random digits may look like a port
		if p.got.AtMost != time.Minute || !strings.HasSuffix(strings.Join(p.got.After, " "), "nft delete table "+table) {
			t.Errorf("%s: %+v", a, p.got)
		}
		if !strings.Contains(before, "dport { 2380, 6443 }") || strings.Contains(before, "9443") || strings.Contains(before, "random") != (a == SlowNetwork) {
			t.Errorf("%s: %s", a, before)
		}
		if err := m.Heal(t.Context(), a); err != nil {
			t.Errorf("a failure that has ended by itself: %v", err)
		}
	}
}

// running is a supervisor with three units, of which one is off.
type running struct{ *recorded }

func (running) Units(context.Context) ([]units.State, error) {
	return []units.State{{Name: "hactl-agent", MainPID: 1}, {Name: "a", MainPID: 2}, {Name: "b"}}, nil
}

func TestAMachineForSeveralMasters(t *testing.T) {
	u := &recorded{}
	s := Shared{Units: running{u}, Own: "hactl-agent"}
	if err := s.Harm(t.Context(), FillDisk, time.Minute); err == nil || u.told() != "" {
		t.Errorf("everybody's disk: %v, and did %s", err, u.told())
	}
	if err := s.Harm(t.Context(), CutPower, time.Minute); err != nil || u.told() != "killed a, killed hactl-agent" {
		t.Errorf("%v: %s", err, u.told())
	}
}

// A full disk keeps some free space, whatever others write. The test must catch each of the mistakes.
func TestAFullDiskKeepsSomeRoom(t *testing.T) {
	keeps := func(give func(free, size int64) int64) bool {
		const disk, more = 10 << 30, 100 << 20
		used := int64(3 << 30)
		size := give(disk-used, 0)
		if disk-used-size != spared {
			return false
		}
		for used+more <= disk {
			used += more
			size = min(size, give(disk-used-size, size))
			if size < 0 || size > 0 && disk-used-size < spared {
				return false
			}
		}
		return true
	}
	if !keeps(ballastSize) {
		t.Error("it does not")
	}
	for what, mistake := range map[string]func(free, size int64) int64{
		"all of the room is taken":  func(free, size int64) int64 { return size + free },
		"it does not give way":      func(free, size int64) int64 { return max(size, ballastSize(free, size)) },
		"it is not full":            func(free, size int64) int64 { return max(0, ballastSize(free, size)-1) },
		"more is given than it has": func(free, size int64) int64 { return size + free - spared },
	} {
		if keeps(mistake) {
			t.Errorf("no test notices if %s", what)
		}
	}
}

func writeProgram(t *testing.T, dir, name string) {
	t.Helper()
	must.Do(t, os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"), 0o755))
}
