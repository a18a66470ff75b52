//go:build lab

package packages

import (
	"encoding/json"
	"errors"
	"regexp"
	"testing"
	"time"

	"github.com/hactl/hactl/test/bucket"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/testwait"
)

// resticArchive returns binds that make an archive with this machine's restic the hosts' only source of packages.
func resticArchive(t *testing.T) []hosts.Bind {
	dir := t.TempDir()
	output(t, dir, nil, "sh", "-ec", `chmod 755 .; install -D "$(command -v restic)" tree/usr/bin/restic; mkdir tree/DEBIAN
		printf 'Package: restic\nVersion: 1\nArchitecture: all\nMaintainer: none\nDescription: restic\n' | tee Packages >tree/DEBIAN/control
		dpkg-deb -Znone -b tree restic.deb
		printf 'Filename: ./restic.deb\nSize: %s\nSHA256: %.64s\n' $(stat -c %s restic.deb) "$(sha256sum restic.deb)" >>Packages
		echo 'deb [trusted=yes] file:/srv/restic ./' >sources.list`)
	return []hosts.Bind{{Source: dir, Target: "/srv/restic"}, {Source: dir + "/sources.list", Target: "/etc/apt/sources.list"}}
}

// backUpVolumes returns the step that adds addons.storage.backup to the file, for the next hactl apply. The lab needs
// bucket.Program and resticArchive.
func (j *journey) backUpVolumes(whole site) func(site) {
	s3 := bucket.ServeVolumes(whole.t, whole.Lab, whole.named("desk")[0])
	return func(s site) {
		for _, h := range j.masters {
			s3.Equip(s.t, h)
		}
		setting := `backup: {to: "` + bucket.VolumesPlace + `", every: 30s, maxPause: 20s, s3: ` + s3.Access() + "}"
		file := s.read(s.named("desk")[0], "/root/cluster.yaml")
		file = regexp.MustCompile(`(?m)^  storage: \{`).ReplaceAll(file, []byte("${0}"+setting+", "))
		file = regexp.MustCompile(`(?m)^  storage: *(#.*)?$`).ReplaceAll(file, []byte("${0}\n    "+setting))
		s.write(s.named("desk"), "/root/cluster.yaml", file, 0o644)
	}
}

// volumesAreCopied waits until the guestbook's volume has a copy with all that was written so far.
func (s site) volumesAreCopied() {
	now := time.Now()
	testwait.For(s.t, "a new copy of the volume", patience, func() error {
		var list struct {
			Volumes []struct {
				Claim           string
				Copied, Deleted time.Time
			}
		}
		out, err := s.sh("desk", atDesk("hactl volume ls -o json 2>/dev/null"))
		err = errors.Join(err, json.Unmarshal([]byte(out), &list))
		for _, v := range list.Volumes {
			if v.Claim == "guestbook/store" && v.Deleted.IsZero() && v.Copied.Before(now) {
				return errors.New(out)
			}
		}
		return err
	})
	s.says("desk", atDesk("hactl status || true"), "have a copy; the oldest is from")
}

// saysVolumeRestored checks the output of hactl apply --restore.
func (s site) saysVolumeRestored(out string) {
	s.t.Helper()
	if !regexp.MustCompile(`volume guestbook/store is restored on \w+, from its copy of \S+ \(\w+ old\)`).MatchString(out) {
		s.t.Errorf("it does not say how old the guestbook's volume is:\n%s", out)
	}
}
