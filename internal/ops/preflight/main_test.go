package preflight

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"go.uber.org/goleak"
)

// Parts of tests that need a separate machine run in this test program, which is started again in
// new namespaces. There it is root, and has its own network, mounts and host name. This only
// needs permission to create a user namespace.
const insideEnv = "HACTL_PREFLIGHT_TEST_INSIDE"

// insides are these parts by name. Their results are passed to the test as JSON.
var insides = map[string]func() (any, error){
	"small disk":  insideDisk("size=64M"),
	"full disk":   insideDisk("size=64K"),
	"no bus":      insideSystemd("mkdir -p /run/systemd/system"), // systemd has booted it, but its message bus does not run
	"no systemd":  insideSystemd(),
	"two of us":   insideTwoOfUs,
	"neighbour":   insideNeighbour,
	"whole":       insideWhole,
	"read-only":   insideDisk("ro"),
	"noexec":      insideNoexec,
	"firewall":    insideFirewall,
	"old cluster": insideOldCluster,
}

func TestMain(m *testing.M) {
	if name := os.Getenv(insideEnv); name != "" {
		out, err := insides[name]()
		if err == nil {
			err = json.NewEncoder(os.Stdout).Encode(out)
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	goleak.VerifyTestMain(m)
}

// inside runs the named part in new namespaces.
func inside(t *testing.T, name string, out any) {
	t.Helper()
	cmd := insideCommand(name)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	text, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v (it needs user namespaces): %s", name, err, stderr.String())
	}
	if err := json.Unmarshal(text, out); err != nil {
		t.Fatalf("%s: %v: %s", name, err, text)
	}
}

func insideCommand(name string) *exec.Cmd {
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), insideEnv+"="+name)
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS | syscall.CLONE_NEWNET | syscall.CLONE_NEWUTS,
		UidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getgid(), Size: 1}},
		Pdeathsig:   syscall.SIGKILL,
	}
	return cmd
}

// run runs commands inside, such as ip. Their arguments have no spaces.
func run(commands ...string) error {
	for _, command := range commands {
		args := strings.Fields(command)
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", command, err, out)
		}
	}
	return nil
}
