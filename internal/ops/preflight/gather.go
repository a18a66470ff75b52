package preflight

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/linux"
	"github.com/hactl/hactl/internal/base/localnet"
	"github.com/hactl/hactl/internal/base/pressure"
	"github.com/hactl/hactl/internal/base/version"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	recorded "github.com/hactl/hactl/internal/config/networks"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/pki"
)

// Config says what to examine. Only Cluster is needed.
type Config struct {
	// Cluster is the configuration; nil if it could not be read, with the reason in ClusterErr.
	Cluster    *config.Cluster
	ClusterErr error
	Name       string        // of the master that this machine should be; default: determined by Self
	Layout     layout.Layout // where the master's files are or will be
	Hactl      string        // the binary's path; default: the running one
	Podmaster  string        // the binary's path; default: podmaster next to Hactl
	// Restoring says that the machine will start from a backup, whatever version it runs now.
	Restoring bool
}

// Facts is what was found out about a machine. If something could not be examined, the error is
// in a field beside it.
type Facts struct {
	Layout layout.Layout // where the files were looked for

	Restoring bool // see Config

	Cluster   *config.Cluster // nil: it could not be read or is invalid; ConfigErr says why
	ConfigErr error

	Misnamed []*config.FieldError // drop-ins that are ignored
	// NetworkFaults and NetworkWarnings are changes that the running cluster cannot bear.
	NetworkFaults, NetworkWarnings []*config.FieldError
	Wanted                         string        // the name that the user gave; empty: Self determines it
	Master                         config.Master // which master this machine is; zero: unknown
	Hostname                       string
	Addresses                      []netip.Addr // of every interface that is up
	Machine                        string       // distinguishes machines (Peer.Machine); empty: unknown

	UID     int
	Kernel  Kernel
	Systemd Systemd
	Ports   []PortUse
	// Duplicates are the hardware addresses of other machines that also use Master.Address.
	Duplicates    []string
	DuplicatesErr error
	VIPs          []VIP
	Networks      []netip.Prefix // of the interfaces
	Gateways      []netip.Addr

	Peers          []Peer
	Closed         []BlockedPort // ports of Peers that cannot be reached from here
	Unsynchronised bool          // the kernel's clock is not synchronized with a time server
	ClockErr       error

	Fsync   Fsync
	Volumes []Volume

	OpenFiles    uint64 // the maximum for a unit
	OpenFilesErr error
	Memory, Swap uint64 // bytes
	MemoryErr    error
	CPUs         int

	Programs []Program
	Release  string // hactl's own version
	Kubelet  string // version of the installed kubelet; empty: none
	Serving  string // version of this master's running API server; empty: none is running
	// Refusals are the errors of the Kubernetes binaries about their configured flags.
	Refusals    []kube.Refusal
	RefusalsErr error

	TokenErr error // nil: the token exists, is private and valid, and has not expired

	Old Old
}

// gatherTimeout limits each examination, unless the machine is overloaded.
const gatherTimeout = 10 * time.Second

// Gather examines the machine. It takes a few seconds, and ends soon after ctx.
func Gather(ctx context.Context, cfg Config) Facts {
	f := Facts{
		Cluster: cfg.Cluster, ConfigErr: cfg.ClusterErr, Wanted: cfg.Name,
		Layout: cfg.Layout, Restoring: cfg.Restoring,
		UID: os.Geteuid(), Release: version.String(), CPUs: cpus(),
	}
	if f.Cluster == nil && f.ConfigErr == nil {
		f.ConfigErr = fmt.Errorf("there is no configuration")
	}
	f.Misnamed = config.Misnamed(cfg.Layout.ConfigDropIns())
	f.Hostname, _ = os.Hostname() // if there is none, the address decides
	f.Addresses, f.Gateways = addresses(), lookGateways("")
	f.Networks, _ = localnet.Networks() // see addresses
	if f.Cluster != nil {
		f.Master, _ = Self(f.Cluster, cfg.Name, f.Hostname, f.Addresses) // the check of the name reports the error
	}
	if f.Cluster != nil && !cfg.Restoring { // masters that restore recognize each other by the backup
		f.TokenErr = checkToken(cfg.Layout.Under(f.Cluster.Token.File))
	}
	// Not together with the others, which would disturb the measurement.
	f.Fsync = measureFsync(ctx, cfg.Layout.EtcdData(), fsyncWrites, fsyncTime)
	if f.Fsync.Err == nil && f.Fsync.P99 > FsyncError {
		// Measure again, because the disk may only have been busy for a moment.
		if again := measureFsync(ctx, cfg.Layout.EtcdData(), fsyncWrites, fsyncTime); again.Err == nil && again.P99 < f.Fsync.P99 {
			f.Fsync = again
		}
	}

	f.Old = lookOld(cfg.Layout)
	if f.Cluster != nil && f.member() && !cfg.Restoring {
		f.NetworkFaults, f.NetworkWarnings = recorded.Check(cfg.Layout, f.Cluster)
	}
	if f.Cluster != nil {
		cfg.Cluster = withKubeSource(ctx, cfg.Layout, f.Cluster, f.member() && !cfg.Restoring)
	}

	var wg sync.WaitGroup
	look := func(g func(context.Context)) {
		wg.Go(func() {
			ctx, cancel := pressure.WithTimeout(ctx, gatherTimeout)
			defer cancel()
			g(ctx)
		})
	}
	look(func(ctx context.Context) { f.Systemd = lookSystemd(ctx) })
	look(func(ctx context.Context) { f.Programs, f.Kubelet = lookPrograms(ctx, cfg) })
	look(func(ctx context.Context) { f.Serving = lookServing(ctx, ownUnit) })
	if f.Master.Name != "" {
		look(func(ctx context.Context) { f.Ports = lookPorts(ctx, f.Cluster, f.Master) })
		look(func(ctx context.Context) { f.Duplicates, f.DuplicatesErr = lookDuplicates(ctx, f.Master.Address) })
		look(func(ctx context.Context) { f.VIPs = lookVIPs(ctx, &f) })
	}
	wg.Wait()
	if f.Master.Name != "" { // after looking for other installations
		f.Refusals, f.RefusalsErr = kube.Ask(ctx, cfg.Cluster, f.Master.Name)
	}
	f.Kernel = lookKernel("")
	f.Kernel.NoPidfd = lacksPidfd()
	f.Volumes = lookVolumes(cfg.Layout, f.Cluster)
	f.OpenFiles, f.OpenFilesErr = lookOpenFiles()
	f.Unsynchronised, f.ClockErr = lookClock()
	f.Memory, f.Swap, f.MemoryErr = lookMemory()
	return f
}

// addresses returns the addresses of this machine's interfaces. It is empty if they cannot be
// listed, which the check of the address then reports.
func addresses() []netip.Addr {
	all, _ := localnet.Addresses()
	return all
}

// cpus returns the number of CPUs that this process may use, not the number that Go was
// told to use.
func cpus() int {
	var set linux.CPUSet
	if err := linux.SchedGetaffinity(0, &set); err != nil {
		return 1
	}
	return set.Count()
}

func lookClock() (unsynchronised bool, err error) {
	// Modes 0 only reads. The state TIME_ERROR means the same as the status bit.
	var t linux.Timex
	if _, err := linux.Adjtimex(&t); err != nil {
		return false, fmt.Errorf("adjtimex: %w", err)
	}
	return t.Status&linux.STA_UNSYNC != 0, nil
}

func lookMemory() (memory, swap uint64, err error) {
	var s linux.Sysinfo_t
	if err := linux.Sysinfo(&s); err != nil {
		return 0, 0, fmt.Errorf("sysinfo: %w", err)
	}
	unit := uint64(s.Unit)
	return uint64(s.Totalram) * unit, uint64(s.Totalswap) * unit, nil //nolint:unconvert // 32-bit machines have other types
}

// existing returns the nearest existing directory at or above path.
func existing(path string) string {
	for {
		if fi, err := os.Stat(path); err == nil && fi.IsDir() {
			return path
		}
		up := filepath.Dir(path)
		if up == path {
			return path
		}
		path = up
	}
}

func checkToken(file string) error {
	text, err := pki.ReadToken(file)
	if err != nil {
		return err
	}
	if err := pki.TokenValid(text, time.Now()); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return nil
}
