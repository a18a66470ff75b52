//go:build lab

package packages

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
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

// longPause lets a volume be copied on a busy or an emulated machine.
const longPause = "maxPause: 20s"

// backUpVolumes returns the step that adds addons.storage.backup, with further fields, to the file, for the next hactl apply.
// The lab needs bucket.Program and resticArchive.
func (j *journey) backUpVolumes(whole site, fields ...string) func(site) {
	s3 := bucket.ServeVolumes(whole.t, whole.Lab, whole.named("desk")[0])
	return func(s site) {
		for _, h := range j.masters {
			s3.Equip(s.t, h)
		}
		setting := volumeBackup(s3, fields...)
		file := s.read(s.named("desk")[0], "/root/cluster.yaml")
		file = regexp.MustCompile(`(?m)^  storage: \{`).ReplaceAll(file, []byte("${0}"+setting+", "))
		file = regexp.MustCompile(`(?m)^  storage: *(#.*)?$`).ReplaceAll(file, []byte("${0}\n    "+setting))
		s.write(s.named("desk"), "/root/cluster.yaml", file, 0o644)
	}
}

// volumeBackup returns the field of addons.storage with which volumes are copied as often as can be.
func volumeBackup(s3 bucket.Server, fields ...string) string {
	return "backup: {" + strings.Join(append(fields, `to: "`+bucket.VolumesPlace+`"`, "every: 30s", "s3: "+s3.Access()), ", ") + "}"
}

// volume is an entry of hactl volume ls -o json.
type volume struct {
	Claim, Node, Set, Error string
	Copied, Deleted         time.Time
	PausedSeconds           float64
}

// volumesOf asks a master or the desk for the volumes that a namespace has in use. Having none is an error.
func (s site) volumesOf(host, namespace string) ([]volume, error) {
	script := "hactl volume ls -o json 2>/dev/null"
	if host == "desk" {
		script = atDesk(script)
	}
	var list struct{ Volumes []volume }
	out, err := s.sh(host, script)
	if err := errors.Join(err, json.Unmarshal([]byte(out), &list)); err != nil {
		return nil, err
	}
	inUse := slices.DeleteFunc(list.Volumes, func(v volume) bool { return !strings.HasPrefix(v.Claim, namespace+"/") || !v.Deleted.IsZero() })
	if len(inUse) == 0 {
		return nil, fmt.Errorf("%s has no volume: %s", namespace, out)
	}
	return inUse, nil
}

// awaitCopy waits until the guestbook's volume has a copy with all that was written so far.
func (s site) awaitCopy(within time.Duration) (store volume) {
	now := time.Now()
	testwait.For(s.t, "a new copy of the volume", within, func() error {
		all, err := s.volumesOf("desk", "guestbook")
		for _, store = range all {
			if store.Claim == "guestbook/store" && store.Copied.After(now) {
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("the volumes are %+v", all))
	})
	return store
}

// volumesAreCopied is awaitCopy, after which status knows of it.
func (s site) volumesAreCopied() {
	s.awaitCopy(patience)
	s.says("desk", atDesk("hactl status || true"), "have a copy; the oldest is from")
}

// saysVolumeRestored checks the output of hactl apply --restore.
func (s site) saysVolumeRestored(out string) {
	s.t.Helper()
	if !regexp.MustCompile(`volume guestbook/store is restored on \w+, from its copy of \S+ \(\w+ old\)`).MatchString(out) {
		s.t.Errorf("it does not say how old the guestbook's volume is:\n%s", out)
	}
}
