package dev

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/flock"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config/layout"
)

// format is the version of a directory's layout. Directories with another version are refused, because
// their files and processes differ.
const format = 1

// EndpointHost is the name of the host that runs only the control-plane endpoint.
const EndpointHost = "front-door"

// Info is the content of dev.json, which does not change after the directory was created.
type Info struct {
	Format    int    `json:"format"`
	Kube      string `json:"kubernetesVersion"`
	Masters   int    `json:"masters"`
	Network   string `json:"network"`   // the masters are .1, .2, … of this /24
	FrontDoor string `json:"frontDoor"` // host:port
	// Restored is the backup from which the cluster was created; nil: none.
	Restored *Restored `json:"restored,omitempty"`
}

// DefaultDir is the directory of the cluster unless the user names another: where programs keep a
// user's state (XDG base directories).
func DefaultDir(getenv func(string) string) string {
	if d := getenv("XDG_STATE_HOME"); d != "" {
		return filepath.Join(d, "hactl", "dev")
	}
	return filepath.Join(getenv("HOME"), ".local", "state", "hactl", "dev")
}

// Command is a `hactl dev` command for the directory at dir, as a hint.
func Command(dir, words string) string {
	if dir == DefaultDir(os.Getenv) {
		return "hactl dev " + words
	}
	return "hactl dev " + words + " --dir " + plain.Word(dir)
}

// Directory is an opened dev directory.
type Directory struct {
	Dir  string
	Info Info
	// DryRun makes Stop, Start and Signal check what they can, and change nothing.
	DryRun bool

	created   bool          // by this command
	lastDrain time.Duration // see endAPIServers; default lastDrain
}

// Open reads the directory at dir. It returns an error with a hint if there is none, or one with
// another format.
func Open(dir string) (*Directory, error) {
	data, err := os.ReadFile(infoFile(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, exitcode.Errorf(exitcode.Failed, "no dev cluster in %s", dir).WithHint("%s", Command(dir, "up"))
	}
	if err != nil {
		return nil, fmt.Errorf("open dev directory: %w", err)
	}
	f := &Directory{Dir: dir}
	if err := json.Unmarshal(data, &f.Info); err != nil {
		return nil, exitcode.Errorf(exitcode.Failed, "%s/dev.json is damaged: %w", dir, err).WithHint("%s", Command(dir, "down --purge"))
	}
	if f.Info.Format != format {
		return nil, exitcode.Errorf(exitcode.Refused, "%s was created by another version of hactl (format %d, but this hactl supports %d)",
			dir, f.Info.Format, format).
			WithHint("%s", Command(dir, "down --purge"))
	}
	return f, nil
}

func (f *Directory) save() error {
	data, err := json.MarshalIndent(f.Info, "", "  ")
	if err != nil {
		return err
	}
	return atomicfile.Write(infoFile(f.Dir), append(data, '\n'), 0o644)
}

func infoFile(dir string) string { return filepath.Join(dir, layout.DevInfoName) }

// Kubeconfig is the path of the admin kubeconfig, which uses the control-plane endpoint.
func (f *Directory) Kubeconfig() string { return filepath.Join(f.Dir, "kubeconfig") }

// MasterNames returns m1 … mN.
func (f *Directory) MasterNames() []string {
	names := make([]string, f.Info.Masters)
	for i := range names {
		names[i] = "m" + strconv.Itoa(i+1)
	}
	return names
}

// Hosts returns the masters and the control-plane endpoint, in starting order.
func (f *Directory) Hosts() []string { return append(f.MasterNames(), EndpointHost) }

// Layout is the file layout of one host.
func (f *Directory) Layout(host string) layout.Layout {
	return layout.Layout{Root: filepath.Join(f.Dir, host)}
}

// Address returns the loopback address of master number i, counted from 0.
func (f *Directory) Address(i int) string {
	base := netip.MustParseAddr(f.Info.Network).As4()
	base[3] = byte(i + 1)
	return netip.AddrFrom4(base).String()
}

// host validates a name that the user typed.
func (f *Directory) host(name string) error {
	if slices.Contains(f.Hosts(), name) {
		return nil
	}
	return exitcode.Errorf(exitcode.Usage, "no master %q here, only %s; %s runs one more balancer", name, strings.Join(f.MasterNames(), ", "), EndpointHost).
		WithHint("%s", Command(f.Dir, "status"))
}

// ErrLocked is returned while another command is changing the directory.
var ErrLocked = errors.New("another hactl dev command is running here")

// lock locks the directory. The kernel releases the lock when this process ends, so it cannot be
// stale. The returned func releases it.
func lock(dir string) (func(), error) {
	path := filepath.Join(dir, "lock")
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock dev directory: %w", err)
	}
	if err := flock.Try(f); err != nil {
		pid, _ := os.ReadFile(path)
		f.Close()
		return nil, exitcode.Errorf(exitcode.Failed, "%w: process %s holds %s", ErrLocked, pid, path).
			WithHint("wait for it, or end it: kill %s", pid)
	}
	// Another command may have deleted the directory before we locked it.
	if now, err := os.Stat(path); err != nil || !sameFile(f, now) {
		f.Close()
		return nil, exitcode.Errorf(exitcode.Failed, "%s was deleted by another command just now", dir).WithHint("run the same command again")
	}
	if err := f.Truncate(0); err == nil {
		_, _ = f.WriteAt([]byte(strconv.Itoa(os.Getpid())), 0)
	}
	return func() { flock.Release(f) }, nil
}

// lockAfterOthers is lock, but gives another command time to end: an interrupted up still has to
// stop what it has started.
func lockAfterOthers(ctx context.Context, dir string, progress io.Writer) (func(), error) {
	ctx, cancel := context.WithTimeout(ctx, stopTimeout+lastDrain)
	defer cancel()
	for waits := false; ; waits = true {
		unlock, err := lock(dir)
		if !errors.Is(err, ErrLocked) {
			return unlock, err
		}
		if !waits {
			fmt.Fprintf(progress, "waiting: %v\n", err)
		}
		if !sleep.For(ctx, 100*time.Millisecond) {
			return nil, err
		}
	}
}

func sameFile(f *os.File, other os.FileInfo) bool {
	mine, err := f.Stat()
	return err == nil && os.SameFile(mine, other)
}

// validate checks the user's values.
func (i Info) validate() error {
	var errs []error
	if i.Masters != 1 && i.Masters != 3 && i.Masters != 5 {
		errs = append(errs, fmt.Errorf("--masters %d: want 1, 3 or 5 (an even number tolerates no more failures than one master fewer)", i.Masters))
	}
	a, err := netip.ParseAddr(i.Network)
	if err != nil || !a.Is4() || !a.IsLoopback() || a.As4()[3] != 0 {
		errs = append(errs, fmt.Errorf("--network %q: want a loopback /24 such as 127.0.1.0", i.Network))
	}
	host, port, err := net.SplitHostPort(i.FrontDoor)
	ip, ipErr := netip.ParseAddr(host)
	n, portErr := strconv.Atoi(port)
	switch {
	case err != nil || ipErr != nil || portErr != nil || n < 1 || n > 65535:
		errs = append(errs, fmt.Errorf("--front-door %q: want ADDRESS:PORT, such as 127.0.0.1:6443", i.FrontDoor))
	case !ip.IsLoopback():
		errs = append(errs, fmt.Errorf("--front-door %q: want a loopback address, like those of the masters", i.FrontDoor))
	}
	if err := errors.Join(errs...); err != nil {
		return exitcode.Errorf(exitcode.Usage, "%w", err).WithHint("hactl dev up --help")
	}
	return nil
}
