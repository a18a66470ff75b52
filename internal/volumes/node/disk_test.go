package node

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config/layout"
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

// shortDisk returns an agent whose task has a mirror, on a disk that has a kept volume and can spare so much.
func shortDisk(t *testing.T, spare *int64) (a *agent, hasMirror func() bool, stopped *bool) {
	dir, stopped := t.TempDir(), new(bool)
	live := volumes.Entry{Name: "live", Claim: "shop/live", Path: dir + "/live", Copy: true}
	must.Do(t, os.MkdirAll(workDir(live)+"/data", 0o700))
	a = newAgent(layout.Layout{Root: t.TempDir()}, "w1", slog.New(slog.DiscardHandler))
	a.spec.Volumes = []volumes.Entry{live, {Name: "kept", Path: dir + "/kept", Deleted: time.Unix(1, 0)}}
	a.running["shop"] = &task{jobs: []*job{{Entry: live}}, cancel: func() { *stopped = true }}
	a.diskOf = func(string) disk { return disk{spare: *spare} }
	return a, func() bool { return ondisk.Exists(workDir(live)) }, stopped
}

// The room of a mirror comes back bit by bit, as on XFS and btrfs.
func TestMirrorsGoBeforeKeptVolumes(t *testing.T) {
	for _, atLast := range []int64{1, -1} {
		spare, now := int64(-100), time.Now()
		a, hasMirror, _ := shortDisk(t, &spare)
		a.look(now)
		clear(a.running)
		for _, spare = range []int64{-100, -100, -60, -60, -30, -30, atLast} {
			now = now.Add(25 * time.Second)
			if a.look(now); hasMirror() || a.report.Volumes["kept"].GiveUp {
				t.Fatalf("with %d to spare: mirror %v, %+v", spare, hasMirror(), a.report)
			}
		}
		if a.look(now.Add(settleTime)); a.report.Volumes["kept"].GiveUp != (atLast < 0) {
			t.Errorf("with %d to spare in the end: %+v", atLast, a.report)
		}
	}
	d := diskOf(t.TempDir())
	if j := (job{diskOf: func(string) disk { return d }}); j.room() >= d.spare {
		t.Error("a mirror may fill the disk until it is short")
	}
}

func TestTheRoomOfAKeptVolumeIsAwaited(t *testing.T) {
	spare, now := int64(-100), time.Now()
	a, _, _ := shortDisk(t, &spare)
	clear(a.running)
	must.Do(t, os.RemoveAll(workDir(a.spec.Volumes[0])))
	a.report.Volumes = map[string]volumes.State{"older": {Bytes: 1000, GiveUp: true}}
	if a.look(now); a.report.Volumes["kept"].GiveUp {
		t.Error("the next one is given up at once")
	}
}

func TestAShortDiskEndsATask(t *testing.T) {
	for spare, want := range map[int64]bool{0: false, -1: true} {
		a, hasMirror, stopped := shortDisk(t, &spare)
		a.spec.Volumes, a.report.Volumes = a.spec.Volumes[:1], map[string]volumes.State{"live": {}}
		if a.look(time.Now()); *stopped != want || (a.report.Volumes["live"].Error != "") != want || !hasMirror() {
			t.Errorf("with %d to spare: stopped %v, mirror %v, %+v", spare, *stopped, hasMirror(), a.report)
		}
	}
}
