package node

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/volumes"
	"github.com/hactl/hactl/test/must"
)

func TestAShortDiskGivesUpTheOldest(t *testing.T) {
	spec := volumes.Spec{Volumes: []volumes.Entry{
		{Name: "c", Claim: "c", Path: "/short/c", Deleted: time.Unix(4, 0)},
		{Name: "a", Claim: "a", Path: "/short/a", Deleted: time.Unix(2, 0)},
		{Name: "b", Claim: "b", Path: "/short/b", Deleted: time.Unix(3, 0)},
		{Name: "elsewhere", Path: "/roomy/e", Deleted: time.Unix(1, 0)},
		{Name: "undeleted", Path: "/short/u"},
	}}
	last := volumes.Report{Volumes: map[string]volumes.State{"a": {Bytes: 10}, "b": {Bytes: 10}, "c": {Bytes: 10}, "elsewhere": {Bytes: 99}, "undeleted": {Bytes: 10, GiveUp: true}}}
	for spare, want := range map[int64]string{0: "", -10: "a", -11: "ab", -999: "cab"} {
		disks := func(dir string) disk { return map[string]disk{"/short": {1, spare, 0}, "/roomy": {2, 1, 0}}[dir] }
		r := survey(spec, survey(spec, last, disks, time.Now()), disks, time.Now()) // the deletion takes its time
		got := ""
		for _, v := range spec.Volumes {
			if r.Volumes[v.Name].GiveUp {
				got += v.Name
			}
		}
		if got != want || (r.GivenUp == "") != (want == "") {
			t.Errorf("with %d to spare: gives up %q and names %q, want %q", spare, got, r.GivenUp, want)
		}
	}
}

func TestADeletedVolumeIsMeasured(t *testing.T) {
	dir := t.TempDir()
	must.Do(t, os.WriteFile(filepath.Join(dir, "data"), make([]byte, 1<<20), 0o600))
	r := survey(volumes.Spec{Volumes: []volumes.Entry{{Name: "a", Path: dir, Deleted: time.Now()}}}, volumes.Report{}, diskOf, time.Now())
	if got := r.Volumes["a"].Bytes; got>>20 != 1 {
		t.Errorf("%d bytes", got)
	}
}

func TestMirrorsGoBeforeKeptVolumes(t *testing.T) {
	for _, without := range []int64{1, -1} { // what the disk can spare without the mirror
		dir, stopped := t.TempDir(), false
		live := volumes.Entry{Name: "live", Path: dir + "/live", Copy: true}
		must.Do(t, os.MkdirAll(workDir(live), 0o700))
		a := &agent{
			spec:    volumes.Spec{Volumes: []volumes.Entry{live, {Name: "kept", Path: dir + "/kept", Deleted: time.Unix(1, 0)}}},
			running: &job{Entry: live}, cancel: func() { stopped = true }, failed: map[string]time.Time{}, parents: map[string]bool{},
			diskOf: func(string) disk {
				return disk{spare: map[bool]int64{true: -9, false: without}[ondisk.Exists(workDir(live))]}
			},
		}
		a.look(time.Now())
		a.running = nil
		a.look(time.Now())
		if !stopped || a.report.Volumes["kept"].GiveUp != (without < 0) {
			t.Errorf("with %d to spare: stopped %v, %+v", without, stopped, a.report)
		}
	}
	d := diskOf(t.TempDir())
	if j := (job{diskOf: func(string) disk { return d }}); j.room() >= d.spare {
		t.Error("a mirror may fill the disk until it is short")
	}
}
