package preflight

import (
	"fmt"
	"strings"
	"time"
)

const (
	// oldestSystemd supports all protections in our units (ProtectProc since 247).
	oldestSystemd = 247
	// minSystemd can kill hung processes (WatchdogSignal since 240): without that, a frozen
	// podmaster's program would continue after its lease.
	minSystemd = 240
)

func judgeRoot(f *Facts, v *verdict) {
	if f.UID != 0 {
		v.Add(Error, "sudo hactl …", "only root can set up a master, and this is user %d", f.UID)
	}
}

func judgeSystemd(f *Facts, v *verdict) {
	s := f.Systemd
	switch {
	case !s.Booted:
		v.Add(Error, "use a machine that systemd has booted; to try hactl out: hactl dev up",
			"PID 1 is not systemd, which has to supervise the master's processes")
	case s.State == "stopping", s.State == "maintenance":
		v.Add(Error, "systemctl is-system-running --wait", "systemd is %s", s.State)
	case s.Version != 0 && s.Version < minSystemd:
		v.Add(f.unlessMember(), fmt.Sprintf("use a distribution with systemd %d or newer", oldestSystemd),
			"systemd %d cannot kill hung processes; %d is the first version that can", s.Version, minSystemd)
	case s.Version != 0 && s.Version < oldestSystemd:
		v.Add(Warning, "upgrade the machine's distribution",
			"systemd %d is older than %d: the units run with less protection", s.Version, oldestSystemd)
	}
	if s.Proxy && f.Master.Name != "" && !f.Cluster.Proxy.APIServer { // that setting overrides systemd's variables
		v.Add(Warning, "remove it from systemd's DefaultEnvironment, and set proxy in cluster.yaml, with apiServer: true if the API server needs it",
			"systemd gives every unit HTTPS_PROXY: the API server uses it for all kubelets and webhooks that NO_PROXY lacks")
	}
}

func judgeDBus(f *Facts, v *verdict) {
	if err := f.Systemd.BusErr; err != nil {
		v.Add(Error, "apt-get install dbus && systemctl start dbus.socket (or your distribution's way)",
			"systemd does not respond over D-Bus: %v", err)
	}
}

func judgeFsync(f *Facts, v *verdict) {
	d := f.Fsync
	if d.Err != nil {
		v.Add(Error, "check the disk: dmesg | tail; mount | grep ro,", "the disk of %s could not be measured: %v", d.Dir, d.Err)
		return
	}
	if d.FS == "tmpfs" {
		v.Add(Warning, "mount a disk there", "%s is in memory (tmpfs): a reboot loses the member", d.Dir)
	}
	ms := func(t time.Duration) string { return t.Round(100 * time.Microsecond).String() }
	switch {
	case d.P99 > FsyncError:
		v.Add(f.unlessMember(), "use a faster disk (ideally a separate SSD), or stop what writes to it: iostat -x 1",
			"a synced write to %s takes %s (99th percentile of %d, worst %s), which is longer than etcd's heartbeat",
			d.Dir, ms(d.P99), d.Writes, ms(d.Max))
	case d.P99 > FsyncWarning:
		v.Add(Warning, "use a faster disk (ideally a separate SSD), or raise etcd.heartbeat and etcd.election",
			"a synced write to %s takes %s (99th percentile of %d, worst %s); etcd recommends less than %s",
			d.Dir, ms(d.P99), d.Writes, ms(d.Max), FsyncWarning)
	}
}

func judgeSpace(f *Facts, v *verdict) {
	for _, d := range f.Volumes {
		what := strings.Join(d.Paths, ", ")
		switch {
		case d.Err != nil:
			unknown(v, fmt.Errorf("%s: %w", what, d.Err))
		case d.ReadOnly:
			v.Add(Error, "dmesg | tail shows why; then mount -o remount,rw", "the file system of %s is read-only", what)
		case d.Free+d.Own < d.Least:
			v.Add(Error, "free some space, or mount a larger disk there", "%s free for %s: a master must not start with less than %s",
				size(d.Free), what, size(d.Least))
		case d.Free+d.Own < d.Need:
			v.Add(Warning, "free some space, mount a larger disk there, or lower etcd.quota",
				"%s free for %s: etcd's quota twice (the database and its defragmented copy), its log and the logs can take %s; "+
					"on a full disk a member ends before its quota stops it", size(d.Free), what, size(d.Need))
		}
	}
}

func judgeFiles(f *Facts, v *verdict) {
	const fix = "raise fs.nr_open (sysctl), or in a container its limit of open files"
	switch n := f.OpenFiles; {
	case f.OpenFilesErr != nil:
		unknown(v, f.OpenFilesErr)
	case n < OpenFilesError:
		v.Add(Error, fix, "a process can open %d files at most, and the API server needs %d to start working", n, OpenFilesError)
	case n < OpenFilesWarning:
		v.Add(Warning, fix, "a process can open %d files at most: that is enough for about %d connections through the balancer", n, n/6)
	}
}

func judgeClock(f *Facts, v *verdict) {
	switch {
	case f.ClockErr != nil:
		unknown(v, f.ClockErr)
	case f.Unsynchronised:
		v.Add(Warning, "timedatectl set-ntp true (or install chrony)",
			"the clock is not synchronized with a time server, but certificates and tokens depend on it")
	}
}

func judgeSkew(f *Facts, v *verdict) {
	for _, p := range f.Peers {
		if p.Skew.Abs() <= SkewWarning {
			continue
		}
		level, side := Warning, "ahead of"
		if p.Skew.Abs() > SkewError {
			level = Error
		}
		if p.Skew < 0 {
			side = "behind"
		}
		v.Add(level, "on both: timedatectl; then timedatectl set-ntp true, or date --set",
			"the clock of master %s is %s %s this machine's", p.Name, p.Skew.Abs().Round(10*time.Millisecond), side)
	}
}

func judgeMemory(f *Facts, v *verdict) {
	switch {
	case f.MemoryErr != nil:
		unknown(v, f.MemoryErr)
	case f.Memory < MinMemory:
		v.Add(Warning, "give the machine 2 GB or more", "%s of memory: a master's processes may be killed for lack of it", size(f.Memory))
	}
}

func judgeCPU(f *Facts, v *verdict) {
	if f.CPUs < 2 {
		v.Add(Warning, "give the machine 2 CPUs or more", "there is only one CPU: a busy API server delays etcd's heartbeats")
	}
}

func judgeSwap(f *Facts, v *verdict) {
	if f.MemoryErr == nil && f.Swap > 0 {
		v.Add(Warning, "swapoff -a, and remove it from /etc/fstab",
			"swap is on (%s): a member that is swapped out misses heartbeats, and kubelet refuses to start by default", size(f.Swap))
	}
}

// size formats a number of bytes for people.
func size(n uint64) string {
	switch {
	case n >= 1<<30:
		return fmt.Sprintf("%.1f GiB", float64(n)/(1<<30))
	case n >= 1<<20:
		return fmt.Sprintf("%d MiB", n>>20)
	default:
		return fmt.Sprintf("%d KiB", n>>10)
	}
}
