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
		refusal        string
	}{
		"side by side":               {data: usual},
		"a link to another place":    {data: usual, link: "/srv", at: state},
		"one disk, mounted twice":    {data: usual, bind: usual, at: state, refusal: "inside"},
		"a link to kubeadm's":        {data: usual, link: usual, at: state, refusal: "inside"},
		"a link into kubeadm's":      {data: usual, link: usual + "/hactl", at: state, refusal: "inside"},
		"below hactl's":              {data: state + "/kubeadm", refusal: "inside"},
		"below hactl's member":       {data: state + "/etcd/kubeadm", refusal: "inside"},
		"a disk for hactl":           {data: usual, bind: "/srv", at: state, refusal: "different mounts"},
		"a disk for kubeadm's":       {data: usual, bind: "/srv", at: usual, refusal: "different mounts"},
		"both on one disk, by binds": {data: "/srv/etcd", bind: "/srv/hactl", at: state, refusal: "different mounts"},
	} {
		t.Run(name, func(t *testing.T) {
			l := layout.Layout{Root: t.TempDir()}
			err := errors.Join(os.MkdirAll(l.Under(c.data), 0o700), os.MkdirAll(l.Under("/var/lib"), 0o700), os.MkdirAll(l.Under(c.bind+c.link), 0o700))
			if c.bind != "" {
				err = errors.Join(err, os.MkdirAll(l.Under(c.at), 0o700), unix.Mount(l.Under(c.bind), l.Under(c.at), "", unix.MS_BIND, ""))
				t.Cleanup(func() { _ = unix.Unmount(l.Under(c.at), unix.MNT_DETACH) })
			} else if c.link != "" {
				err = errors.Join(err, os.Symlink(l.Under(c.link), l.Under(c.at)))
			}
			if err != nil {
				t.Fatal(err)
			}
			log := filepath.Join(l.Under(c.data), "member/wal/0")
			put(t, log, "log")

			var p plan.Plan
			checkDataPlace(&p, l, l.Under(c.data))
			if err := Refusal(p); (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("the plan says %v, want %q", err, c.refusal)
			}
			if c.refusal == "" {
				if err := errors.Join(moveMember(l.Under(c.data), l.EtcdData()), moveMember(l.EtcdData(), l.Under(c.data))); err != nil {
					t.Errorf("the plan has passed, but: %v", err)
				}
			}

			backup := filepath.Join(l.State(), "backups/1")
			put(t, backup, "the user's")
			put(t, l.EventsFile(), "{}")
			put(t, l.BackendsFile(), "{}")
			b := before{Pods: map[string]staticPod{plan.Etcd: {Data: c.data}}}
			if err := b.removeAdded(l); err != nil {
				t.Fatal(err)
			}
			for file, stays := range map[string]bool{log: true, backup: true, l.EventsFile(): false, filepath.Dir(l.BackendsFile()): false} {
				if exists(file) != stays {
					t.Errorf("after the undo, %s exists: %v", file, !stays)
				}
			}
		})
	}
}

// The plan knows the masters, so a file with several frontends, or with none for the API, leaves it nothing to guess.
func TestAnyFileOfHAProxyIsRead(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	const file = "/etc/haproxy/haproxy.cfg"
	put(t, l.Under(file), "listen http\nbind :80\nserver w1 192.0.2.21:30080\nlisten https\nbind :443\nserver w1 192.0.2.21:30443\n")
	var f plan.Facts
	if err := readDoors(l, &f); err != nil || len(f.Doors[file].Servers) != 2 {
		t.Errorf("%+v, %v", f.Doors[file], err)
	}
}
