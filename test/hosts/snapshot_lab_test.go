//go:build lab

package hosts

import "testing"

func TestEachLabGetsItsOwnCopyOfASnapshot(t *testing.T) {
	cfg, snapshot := Config{Hosts: 1, Volumes: []string{"/srv"}, NoSync: true, Environment: []string{"WORD=yes"}}, t.TempDir()
	t.Run("save", func(t *testing.T) {
		lab := up(t, cfg)
		run(t, lab.Host(1), "sh", "-ec", "cp /etc/machine-id /root/id; touch /srv/kept; rm /etc/fstab")
		if err := lab.Save(t.Context(), snapshot); err != nil {
			t.Fatal(err)
		}
	})
	cfg.Disks = snapshot
	for range 2 {
		t.Run("boot", func(t *testing.T) {
			run(t, up(t, cfg).Host(1), "sh", "-exc", `cmp /etc/machine-id /root/id; test ! -e /etc/fstab; rm /root/id /srv/kept
				test "$WORD" = yes; systemd-run --wait printenv WORD`)
		})
	}
}
