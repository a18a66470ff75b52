package reboot

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/desk/identity"
	"github.com/hactl/hactl/internal/desk/remote"
)

const (
	bootFile = "/proc/sys/kernel/random/boot_id"
	markFile = "/var/lib/hactl/" + layout.RebootName
	// lockFile is held while the user's command runs, which may outlive the run that started it.
	lockFile = "/run/hactl-reboot.lock"

	markLasts = 24 * time.Hour  // longer, and an abandoned run would make a later run skip machines
	callLimit = 2 * time.Minute // for a short command, whose login may ask the user
)

// The scripts take all else as arguments, so that it stays text.
const (
	stateScript = `cat "$1" || exit; cat "$2" 2>/dev/null || :`
	// commandScript runs the user's command, and writes its exit code to descriptor 4.
	commandScript = `versions() { dpkg-query -W hactl hactl-node || rpm -q hactl hactl-node; } 2>/dev/null; hactl_before=$(versions); ` +
		`DEBIAN_FRONTEND=noninteractive sh -c "$1" 2>&1 3>&- 4>&-; echo $? >&4; [ "$(versions)" = "$hactl_before" ] || ` +
		`echo "warning: the package hactl or hactl-node has changed without the checks of an upgrade: hold both on the other machines, as with apt-mark hold"`
	// When the desk goes away, the second cat takes over: SIGPIPE must not interrupt a package manager.
	runScript = `umask "${LOGIN_UMASK:-$(umask)}"; exec 3>&1; exit $({ { ` + commandScript + `; } | { cat >&3; cat >/dev/null; }; } 4>&1)`
	// In another boot, its maintenance may be over, and that of the next master have begun.
	rebootScript = `[ "$(cat "$1")" = "$2" ] || exit 0; printf '%s\n' "$4" >"$3" && sync "$3" && systemctl reboot`
)

// machine is a master or worker, and what is known of it.
type machine struct {
	config.Machine
	host    Host
	begun   bool   // an earlier run has left it in maintenance
	boot    string // its boot ID at the last inspection
	marked  string // the boot ID in its mark, if it had a mark that counts
	outcome Outcome

	identity identity.Record // at the last inspection
}

// mark says that the command has succeeded on a machine, and that it was then told to reboot.
type mark struct {
	Boot    string    `json:"bootID"`
	Command string    `json:"commandSHA256"`
	Time    time.Time `json:"time"`
}

func digest(command string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(command))) }

func (m *machine) rebooted() bool { return m.marked != "" && m.marked != m.boot }

// inspect reads the boot ID, the mark and the identity. A mark that is damaged, old or for another command counts as none.
func (m *machine) inspect(ctx context.Context, command string) error {
	is, out, err := identity.Read(ctx, m, stateScript, bootFile, markFile)
	boot, text, _ := strings.Cut(out, "\n")
	if err != nil || boot == "" {
		return cmp.Or(err, identity.ErrIncomplete)
	}
	m.boot, m.marked, m.identity = boot, "", is
	var k mark
	if json.Unmarshal([]byte(text), &k) == nil && k.Command == digest(command) && time.Since(k.Time).Abs() < markLasts {
		m.marked = k.Boot
	}
	return nil
}

// execute runs the user's command, for as long as it takes. With a Stdin, it outlives its connection.
func (m *machine) execute(ctx context.Context, command string, out io.Writer) error {
	args := []string{"flock", "-o", lockFile, "sh", "-c", runScript, "sh", command}
	return m.host.Run(ctx, remote.Command{Args: args, Stdin: strings.NewReader(""), Stdout: out})
}

// reboot marks the machine, and tells it to reboot. It does not wait for the lock: the permission to go down would age.
func (m *machine) reboot(ctx context.Context, command string) error {
	const busy = 75
	text, err := json.Marshal(mark{Boot: m.boot, Command: digest(command), Time: time.Now().UTC()})
	if err != nil {
		return err
	}
	args := []string{"flock", "-o", "-n", "-E", fmt.Sprint(busy), lockFile, "sh", "-c", rebootScript, "sh", bootFile, m.boot, markFile, string(text)}
	err = m.Run(ctx, remote.Command{Args: args})
	m.host.Disconnect()
	switch exit, ran := errors.AsType[*remote.ExitError](err); {
	case ran && exit.Code == busy:
		return errors.New("the command of another hactl reboot is still running there")
	case ran && exit.Code < 128, errors.Is(err, remote.ErrLogin):
		return err
	}
	return context.Cause(ctx) // the shutdown may have killed the command or its connection: the boot ID will tell
}

func (m *machine) unmark(ctx context.Context) error {
	return m.Run(ctx, remote.Command{Args: []string{"rm", "-f", markFile}})
}

// Run runs a short command.
func (m *machine) Run(ctx context.Context, c remote.Command) error {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	err := m.host.Run(ctx, c)
	if err != nil {
		m.host.Disconnect() // the shared connection may be to an earlier boot
	}
	return err
}
