//go:build lab

package hosts

import (
	"os"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestEachLabGetsItsOwnCopyOfASnapshot(t *testing.T) {
	cfg := Config{Hosts: 1, Dir: labs(t), Volumes: []string{"/srv"}, NoSync: true, Environment: []string{"WORD=yes"}}
	var snapshot *Snapshot
	t.Run("save", func(t *testing.T) {
		lab := up(t, cfg)
		run(t, lab.Host(1), "sh", "-ec", "cp /etc/machine-id /root/id; touch /srv/kept; rm /etc/fstab")
		snapshot = must.Get(lab.Save(t.Context()))(t)
	})
	if snapshot == nil {
		return
	}
	cfg.Disks = snapshot.Disks()
	for range 2 {
		t.Run("boot", func(t *testing.T) {
			run(t, up(t, cfg).Host(1), "sh", "-exc", `cmp /etc/machine-id /root/id; test ! -e /etc/fstab; rm /root/id /srv/kept
				test "$WORD" = yes; systemd-run --wait printenv WORD`)
		})
	}

	snapshot.lock.Close() // as if its process had died
	up(t, Config{Hosts: 1, Dir: cfg.Dir})
	if _, err := os.Stat(snapshot.dir); err == nil {
		t.Error("an abandoned snapshot was not removed")
	}
}
