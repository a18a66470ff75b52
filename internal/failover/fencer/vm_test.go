//go:build vm && linux

package fencer

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/test/hosts/vm"
	"github.com/hactl/hactl/test/must"
)

// guestFault is set by the guest's kernel, and names the signal that its last fencer gets.
const guestFault = "HACTL_GUEST_FAULT"

// TestMain makes this program the init of a guest, and the fencer that it starts. Only these open a watchdog device.
func TestMain(m *testing.M) {
	fault := os.Getenv(guestFault)
	switch {
	case fault == "" || os.Args[0] != "/init":
		os.Exit(m.Run())
	case os.Getpid() == 1:
		fmt.Println("the guest has failed:", guest(unix.SignalNum(fault))) // the kernel panics when init ends
	default:
		ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
		defer stop()
		if err := Run(ctx, layout.Layout{}, "n1", slog.Default()); err != nil {
			fmt.Println("the fencer has failed:", err)
		}
	}
}

// TestVMWatchdog runs the fencer with real drivers. The times are those of the guest, whose host does not affect them.
func TestVMWatchdog(t *testing.T) {
	program, err := os.ReadFile("/proc/self/exe") // static, with CGO_ENABLED=0
	must.Do(t, err)
	server := httptest.NewTLSServer(nil) // any CA will do
	server.Close()
	files := map[string][]byte{"init": program, "ca.crt": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})}
	for _, c := range []struct {
		name     string
		machine  vm.Bare
		promised time.Duration
		quick    string // the device that is taken for a timeout of 2 s
	}{
		{"softdog", vm.Bare{Modules: []string{"softdog"}}, failover.Reset, "/dev/watchdog0"},
		{"i6300esb", vm.Bare{Modules: []string{"i6300esb", "softdog"}, Hardware: []string{"-device", "i6300esb"}}, failover.Reset, "/dev/watchdog0"},
		// It refuses 2 s, and keeps its 30 s.
		{"iTCO", vm.Bare{Modules: []string{"lpc_ich", "iTCO_wdt", "softdog"}, Hardware: []string{"-machine", "q35", "-global", "ICH9-LPC.noreboot=false"}}, 2 * failover.Reset, "/dev/watchdog1"},
	} {
		for _, fault := range []string{"SIGSTOP", "SIGKILL"} {
			t.Run(c.name+"/"+fault, func(t *testing.T) {
				c.machine.Files, c.machine.Env = files, []string{guestFault + "=" + fault}
				ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
				defer cancel()
				console, err := c.machine.Run(ctx)
				alive := regexp.MustCompile(`alive after (\S+s)\s`).FindAllStringSubmatch(console, -1)
				if err != nil || len(alive) == 0 || strings.Contains(console, "has failed") {
					t.Fatalf("the guest was not reset after the fault, or before it (%v):\n%s", err, console)
				}
				must.Contain(t, console, "for 2 s it takes "+c.quick, "device=/dev/watchdog0 timeout="+c.promised.String())
				lived, err := time.ParseDuration(alive[len(alive)-1][1])
				// The fencer may have fed the device just before its lease ended.
				latest := failover.Promise{Seconds: int((failover.Lease + c.promised).Seconds())}.Wait() - failover.Lease - tickEvery
				if t.Logf("measure: reset after %v", lived); err != nil || lived > latest || lived < failover.Reset-2*tickEvery {
					t.Errorf("reset after %v (%v), but the masters rely on %v", lived, err, latest)
				}
			})
		}
	}
}

// guest first does what must not reset the machine, and then sends the fencer a signal that must.
func guest(fault syscall.Signal) error {
	if err := boot(); err != nil {
		return err
	}
	const longer = 70 * time.Second // than any device takes with its default timeout
	quick := openWatchdog(layout.Layout{}, 2*time.Second)
	if quick == nil {
		return errors.New("there is no watchdog device")
	}
	fmt.Println("for 2 s it takes", quick.file.Name())
	if err := quick.close(); err != nil {
		return err
	}
	time.Sleep(longer)
	for _, step := range []struct {
		signal syscall.Signal
		pause  time.Duration
	}{{syscall.SIGTERM, longer}, {Retire, longer}, {syscall.SIGKILL, 100 * time.Millisecond}} { // as its unit restarts it
		fencer, err := runThen(step.signal)
		if err != nil {
			return err
		}
		fmt.Println("after", step.signal, "it has ended:", fencer.Wait())
		time.Sleep(step.pause)
	}
	if _, err := runThen(fault); err != nil {
		return err
	}
	for began := time.Now(); time.Since(began) < longer; time.Sleep(50 * time.Millisecond) {
		fmt.Println("alive after", time.Since(began).Round(time.Millisecond))
	}
	return errors.New("it was not reset")
}

// runThen lets a fencer run for longer than its device's timeout, and sends it a signal.
func runThen(signal syscall.Signal) (*exec.Cmd, error) {
	fencer := exec.Command("/init")
	fencer.Stdout, fencer.Stderr = os.Stdout, os.Stdout
	if err := fencer.Start(); err != nil {
		return nil, err
	}
	time.Sleep(2 * maxReset)
	return fencer, fencer.Process.Signal(signal)
}

// boot mounts what the fencer reads, and loads the drivers.
func boot() error {
	pki := layout.Layout{}.PKI()
	errs := []error{os.MkdirAll(pki, 0o700), os.Rename("/ca.crt", filepath.Join(pki, "ca.crt")), os.MkdirAll(filepath.Dir(gateFile(layout.Layout{})), 0o700)}
	for dir, kind := range map[string]string{"/dev": "devtmpfs", "/proc": "proc", "/sys": "sysfs"} {
		errs = append(errs, os.MkdirAll(dir, 0o755), unix.Mount(kind, dir, kind, 0, ""))
	}
	modules, _ := filepath.Glob("/module-*") // the pattern is valid
	for _, path := range modules {
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		if err := unix.FinitModule(int(file.Fd()), "", unix.MODULE_INIT_COMPRESSED_FILE); !errors.Is(err, unix.EEXIST) {
			errs = append(errs, err)
		}
		errs = append(errs, file.Close())
	}
	return errors.Join(errs...)
}
