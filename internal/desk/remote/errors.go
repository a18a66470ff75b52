package remote

import (
	"errors"
	"fmt"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
)

var (
	// ErrUnreachable is returned when ssh gets no connection, or loses it.
	ErrUnreachable = errors.New("unreachable")
	// ErrLogin is returned when a machine answers, but ssh or sudo refuses.
	ErrLogin = errors.New("cannot log in")
)

// ExitError is returned when a command has run, and failed.
type ExitError struct {
	Code   int
	Stderr string // its end
}

func (e *ExitError) Error() string {
	if last := lastLine(e.Stderr); last != "" {
		return fmt.Sprintf("%s (exit code %d)", last, e.Code)
	}
	return fmt.Sprintf("exit code %d", e.Code)
}

// sshFailed is the exit code of ssh itself.
const sshFailed = 255

// explain returns the error for what ssh said when it failed.
func (h *Host) explain(stderr string) error {
	try := "ssh " + shown(SSHArgs(h.machine.SSH))
	refused := func(why, hint string) error {
		return exitcode.Errorf(exitcode.Refused, "%w: %s", ErrLogin, why).WithHint("%s", hint)
	}
	switch {
	case strings.Contains(stderr, "HOST IDENTIFICATION HAS CHANGED"):
		return refused("its host key, or a jump host's, has changed", "if the machine is new: ssh-keygen -R "+plain.Word(h.machine.SSH.Host)+"; then "+try)
	case strings.Contains(stderr, "Host key verification failed"):
		return refused("its host key, or a jump host's, is not known", "compare and accept the key: "+try)
	}
	for line := range strings.Lines(stderr) {
		for _, words := range []string{"Permission denied", "authentication failures", "Bad configuration", "Bad owner or permissions"} {
			if strings.Contains(line, words) {
				return refused(lastLine(line), "correct ssh.user or ssh.key in cluster.yaml, or ~/.ssh/config, until this works: "+try)
			}
		}
	}
	why := strings.Join(strings.Fields(stderr), " ")
	if why == "" {
		why = "the connection has ended"
	}
	return exitcode.Errorf(exitcode.Unreachable, "%w: %s", ErrUnreachable, plain.Text(why)).WithHint("%s", try)
}

// shown returns ssh's arguments as a person would type them.
func shown(args []string) string {
	var words []string
	for _, a := range args {
		if a != "--" {
			words = append(words, plain.Word(a))
		}
	}
	return strings.Join(words, " ")
}

func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return plain.Text(text[strings.LastIndexByte(text, '\n')+1:])
}
