package remote

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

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

const (
	noLogin   = 254 // the exit code of a session while the machine boots or shuts down
	sshFailed = 255 // that of ssh itself
)

// explain returns the error for what ssh said when it failed. It always quotes that.
func (h *Host) explain(stderr string) error {
	said, has := messageTail(stderr), func(words string) bool { return strings.Contains(stderr, words) }
	refused := func(why, hint string) error {
		return exitcode.Errorf(exitcode.Refused, "%w: %s%s", ErrLogin, why, said).WithHint("%s%s", hint, h.loginCommand())
	}
	neverReached := has("kex_exchange_identification") || has("closed by UNKNOWN")
	switch {
	case has("HOST IDENTIFICATION HAS CHANGED"):
		return refused("its host key, or a jump host's, has changed: ", "if the machine is new: ssh-keygen -R "+plain.Word(h.machine.SSH.Host)+"; then ")
	case has("Host key verification failed"):
		return refused("its host key, or a jump host's, is not known: ", "compare and accept the key: ")
	case has(": Permission denied (") && neverReached:
		return refused("the jump host refuses: ",
			"ssh.user and ssh.key are not for the jump host: give it a User and an IdentityFile in ~/.ssh/config, or use ssh-add, until this works: ")
	case has("open failed: administratively prohibited"):
		return refused("the jump host does not forward connections to it: ",
			"allow that on the jump host (AllowTcpForwarding, DisableForwarding and PermitOpen in sshd_config; the key's options), until this works: ")
	case slices.ContainsFunc([]string{"Permission denied", "authentication failures", "Bad configuration", "Bad owner or permissions"}, has):
		return refused("", "correct ssh.user or ssh.key in cluster.yaml, or ~/.ssh/config, until this works: ")
	}
	return h.unreachable(stderr)
}

func (h *Host) unreachable(stderr string) error {
	return exitcode.Errorf(exitcode.Unreachable, "%w: %s", ErrUnreachable, cmp.Or(messageTail(stderr), "the connection has ended")).
		WithHint("%s", h.loginCommand())
}

// lost returns the error for a command whose ssh has failed. Only the shared ssh knows why, and ends at the same time.
func (h *Host) lost(c *connection) error {
	select {
	case <-c.ended:
	case <-time.After(time.Second):
	}
	return h.unreachable(c.stderr.String())
}

// sessionRejected returns the error for a login in which the machine did not run the greeting, as when a cloud's
// image only tells root which user to take, or a password has expired.
func (h *Host) sessionRejected(code int, output string) error {
	return exitcode.Errorf(exitcode.Refused, "%w: the machine ends the session with exit code %d: %s",
		ErrLogin, code, cmp.Or(messageTail(output), "it does not say why")).
		WithHint("correct ssh.user in cluster.yaml, or that user's account, until this works: %s true", h.loginCommand())
}

// loginCommand returns the command with which a person logs in.
func (h *Host) loginCommand() string {
	command := "ssh"
	for _, a := range SSHArgs(h.machine.SSH) {
		if a != "--" {
			command += " " + plain.Word(a)
		}
	}
	return command
}

// messageTail returns the end of a text as one line, without the frames that ssh draws around warnings. A banner may precede it.
func messageTail(text string) string {
	const limit = 600
	words := slices.DeleteFunc(strings.Fields(text), func(w string) bool { return strings.Trim(w, "@") == "" })
	text = strings.Join(words, " ")
	if len(text) > limit {
		text = "…" + text[len(text)-limit:]
	}
	return plain.Text(text)
}

func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return plain.Text(text[strings.LastIndexByte(text, '\n')+1:])
}
