//go:build faults

package gray

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/etcdcluster"
	"github.com/hactl/hactl/test/firewall"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
)

const insideEnv = "HACTL_GRAY_TEST_INSIDE"

func TestMain(m *testing.M) {
	if os.Getenv(insideEnv) != "" {
		membertest.Main(m, etcdcluster.New)
		return
	}
	unshare, err := exec.LookPath("unshare")
	if err == nil {
		args := []string{unshare, "--net", "--pid", "--fork", "--kill-child", "--mount-proc"}
		if os.Getuid() != 0 {
			args = append(args, "--map-root-user")
		}
		args = append(args, "sh", "-c", `ip link set lo up && "$@"; exit $?`, "sh")
		err = syscall.Exec(unshare, append(args, os.Args...), append(os.Environ(), insideEnv+"=1"))
	}
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

// What drop does to a host's packets.
const (
	aFifth = "numgen random mod 5 0 drop"
	all    = "drop"
)

// drop applies a rule to the packets to and from the hosts, until heal is called.
func drop(t *testing.T, rule string, hosts ...string) (heal func()) {
	var rules []string
	for _, host := range hosts {
		rules = append(rules, "ip saddr "+host+" "+rule, "ip daddr "+host+" "+rule)
	}
	end := must.Get(firewall.Apply(t.Context(), firewall.Arriving, rules...))(t)
	t.Cleanup(func() { _ = end(context.Background()) }) // fails after heal
	return func() { must.Do(t, end(t.Context())) }
}

// flap takes a host's link down and up every two seconds, four times, and calls check before each change.
func flap(t *testing.T, host string, check func()) {
	for range 4 {
		heal := drop(t, all, host)
		sleep.For(t.Context(), 2*time.Second)
		check()
		heal()
		sleep.For(t.Context(), 2*time.Second)
		check()
	}
}
