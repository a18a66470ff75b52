package adopt

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/ops/adopt/plan"
	"github.com/hactl/hactl/test/mountstest"
	"github.com/hactl/hactl/test/must"
)

// Each case places the directories of kubeadm's etcd and of hactl as an administrator might. An undo must spare
// the data even where the plan refuses, because an earlier release may have begun the adoption.
func TestEtcdsDataSurvivesWhereverItIs(t *testing.T) {
	if !mountstest.Inside(t) {
		return
	}
	const usual, state = "/var/lib/etcd", "/var/lib/hactl"
	for name, c := range map[string]struct {
		data           string
		bind, link, at string // what is mounted or linked there
		file           string // of the user's
		refusal, disk  string
	}{
		"side by side":               {data: usual},
		"a link to another place":    {data: usual, link: "/srv", at: state},
		"a link into kubeadm's":      {data: usual, link: usual + "/hactl", at: state},
		"one disk, mounted twice":    {data: usual, bind: usual, at: state, refusal: "inside"},
		"a link to kubeadm's":        {data: usual, link: usual, at: state, refusal: "inside"},
		"a link into its data":       {data: usual, link: usual + "/member", at: state, refusal: "inside"},
		"below hactl's":              {data: state + "/kubeadm", refusal: "inside"},
		"below hactl's member":       {data: state + "/etcd/kubeadm", refusal: "inside"},
		"a disk for hactl":           {data: usual, bind: "/srv", at: state, refusal: "hactl is in use"},
		"both on one disk, by binds": {data: "/srv/etcd", bind: "/srv/hactl", at: state, refusal: "hactl is in use"},
		"a disk for kubeadm's":       {data: usual, bind: "/srv", at: usual, disk: usual + "/hactl"},
		"a directory on a disk":      {data: "/data/etcd", bind: "/srv", at: "/data", disk: "/data/hactl"},
		"the user's on that disk":    {data: "/data/etcd", bind: "/srv", at: "/data", file: "/data/hactl/notes", refusal: "data/hactl is in use"},
		"the user's in hactl's":      {data: usual, bind: "/srv", at: usual, file: state + "/notes", refusal: "lib/hactl is in use"},
		"a disk that units lack":     {data: "/home/etcd", bind: "/srv", at: "/home", refusal: "cannot see"},
	} {
		t.Run(name, func(t *testing.T) {
			l := layout.Layout{Root: t.TempDir()}
			must.Do(t, errors.Join(os.MkdirAll(l.Under("/var/lib"), 0o700), os.MkdirAll(l.Under(c.bind+c.link), 0o700)))
			if c.bind != "" {
				bind(t, l.Under(c.bind), l.Under(c.at))
			} else if c.link != "" {
				must.Do(t, os.Symlink(l.Under(c.link), l.Under(c.at)))
			}
			log := filepath.Join(l.Under(c.data), "member/wal/0")
			must.WriteFile(t, log, "log")
			if c.file != "" {
				must.WriteFile(t, l.Under(c.file), "the user's")
			}

			var p plan.Plan
			placeData(&p, l, l.Under(c.data))
			if err := Refusal(p); (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("the plan says %v, want %q", err, c.refusal)
			}
			b := before{Pods: map[string]staticPod{plan.Etcd: {Data: c.data}}}
			if c.refusal == "" {
				if b.Disk = p.Disk; strings.TrimPrefix(p.Disk, l.Root) != c.disk {
					t.Errorf("hactl's state would be in %q, want %q", p.Disk, c.disk)
				}
				if err := errors.Join(b.linkState(l), moveMember(l.Under(c.data), l.EtcdData()), moveMember(l.EtcdData(), l.Under(c.data))); err != nil {
					t.Errorf("the plan has passed, but: %v", err)
				}
			}

			backup := filepath.Join(l.State(), "backups/1")
			must.WriteFile(t, backup, "the user's")
			must.WriteFile(t, l.EventsFile(), "{}")
			must.WriteFile(t, l.BackendsFile(), "{}")
			must.Do(t, b.removeAdded(l))
			for file, stays := range map[string]bool{log: true, backup: true, l.EventsFile(): false, filepath.Dir(l.BackendsFile()): false} {
				if exists(file) != stays {
					t.Errorf("after the undo, %s exists: %v", file, !stays)
				}
			}
		})
	}
}

func bind(t *testing.T, source, at string) {
	t.Helper()
	must.Do(t, errors.Join(os.MkdirAll(source, 0o700), os.MkdirAll(at, 0o700), unix.Mount(source, at, "", unix.MS_BIND, "")))
	t.Cleanup(func() { _ = unix.Unmount(at, unix.MNT_DETACH) })
}

// Each case is what a kill leaves of an apply or an undo. From there, either command can go on.
func TestTheLinkToEtcdsDiskIsMadeAndRemovedAfterAnyKill(t *testing.T) {
	for name, c := range map[string]struct{ empty, dir, link bool }{
		"nothing": {}, "an empty directory": {empty: true}, "no link yet": {dir: true}, "both": {dir: true, link: true}, "only the link": {link: true},
	} {
		for _, apply := range []bool{true, false} {
			l := layout.Layout{Root: t.TempDir()}
			b := before{Pods: map[string]staticPod{plan.Etcd: {Data: "/var/lib/etcd"}}, Disk: l.Under("/var/lib/etcd/hactl")}
			log := l.Under("/var/lib/etcd/member/wal/0")
			must.WriteFile(t, log, "log")
			var err error
			if c.empty {
				err = os.Mkdir(l.State(), 0o700)
			}
			if c.dir {
				err = os.Mkdir(b.Disk, 0o700)
			}
			if c.link {
				err = errors.Join(err, os.Symlink(b.Disk, l.State()))
			}
			if apply {
				err = errors.Join(err, b.linkState(l), os.WriteFile(l.EventsFile(), nil, 0o600))
				if !exists(filepath.Join(b.Disk, filepath.Base(l.EventsFile()))) {
					t.Errorf("%s: hactl's state is not on the disk", name)
				}
			}
			if err := errors.Join(err, b.removeAdded(l)); err != nil || exists(l.State()) || exists(b.Disk) || !exists(log) {
				t.Errorf("%s, apply %v: %v; the link exists: %v, its target: %v, etcd's data: %v", name, apply, err, exists(l.State()), exists(b.Disk), exists(log))
			}
		}
	}
}

func TestTheLinkReplacesNothing(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	b := before{Pods: map[string]staticPod{plan.Etcd: {Data: "/data/etcd"}}, Disk: l.Under("/data/hactl")}
	notes := filepath.Join(l.State(), "notes")
	must.WriteFile(t, notes, "the user's")
	if b.linkState(l) == nil || exists(b.Disk) {
		t.Error("hactl's directory was made although the disk is not mounted")
	}
	must.WriteFile(t, l.Under("/data/etcd/member/wal/0"), "log")
	if b.linkState(l) == nil || b.removeAdded(l) != nil || !exists(notes) {
		t.Error("the user's directory was replaced")
	}
	must.Do(t, errors.Join(os.Rename(l.State(), l.Under("/own")), os.Symlink(l.Under("/own"), l.State())))
	if b.linkState(l) == nil || b.removeAdded(l) != nil || !exists(notes) {
		t.Error("the user's link was replaced")
	}
}

func TestDataOfAnotherUserIsRefused(t *testing.T) {
	var p plan.Plan
	if refuseForeign(&p, t.TempDir(), os.Geteuid()+1); Refusal(p) == nil {
		t.Error("hactl's member would fail in its turn")
	}
}

func TestAClosedDirectoryAboveTheDataIsRefused(t *testing.T) {
	shared := t.TempDir()
	disk := filepath.Join(shared, "disk")
	must.Do(t, errors.Join(os.Mkdir(disk, 0o700), os.Chmod(disk, 0o711), os.Chmod(shared, 0o750)))
	var own, foreign plan.Plan
	refuseClosed(&own, disk, os.Geteuid())
	refuseClosed(&foreign, disk, os.Geteuid()+1)
	if len(own.Refusals) > 0 || len(foreign.Refusals) == 0 || foreign.Refusals[0].Fix != "chmod o+x "+shared {
		t.Errorf("its owner is told %v, and another user %v", own.Refusals, foreign.Refusals)
	}
}

// The plan knows the masters, so a file with several frontends, or with none for the API, leaves it nothing to guess.
func TestAnyFileOfHAProxyIsRead(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	const file = "/etc/haproxy/haproxy.cfg"
	must.WriteFile(t, l.Under(file), "listen http\nbind :80\nserver w1 192.0.2.21:30080\nlisten https\nbind :443\nserver w1 192.0.2.21:30443\n")
	var f plan.Facts
	if err := readEndpointConfigs(l, &f); err != nil || len(f.Doors[file].Servers) != 2 {
		t.Errorf("%+v, %v", f.Doors[file], err)
	}
}
