package remote

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

// replace puts a script in front of a program.
func replace(t *testing.T, program, script string) {
	t.Helper()
	dir := t.TempDir()
	must.Do(t, os.WriteFile(filepath.Join(dir, program), []byte("#!/bin/sh\n"+script+"\n"), 0o700))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
}

func TestTheReasonForAFailedLoginIsKept(t *testing.T) {
	fails := func(lines ...string) string {
		return `printf '%s\r\n' '` + strings.Join(lines, "' '") + `' >&2; exit 255`
	}
	for name, c := range map[string]struct {
		program, script string
		is              error
		says, hint      string
	}{
		"the jump host": {
			"ssh", fails("ada@gate: Permission denied (publickey).", "kex_exchange_identification: Connection closed by remote host"),
			ErrLogin, "the jump host refuses: ada@gate", "not for the jump host",
		},
		"a key that all can read": {
			"ssh", fails("@@@@@@", "@ WARNING: UNPROTECTED PRIVATE KEY FILE! @", "@@@@@@", `Load key "id": bad permissions`,
				"ada@m1: Permission denied (publickey)."),
			ErrLogin, `in: WARNING: UNPROTECTED PRIVATE KEY FILE! Load key "id": bad permissions`, "correct ssh.user",
		},
		"a new host key, after a banner": {
			"ssh", fails(strings.Repeat("é", 999), "REMOTE HOST IDENTIFICATION HAS CHANGED!", "Offending key in known_hosts:7",
				"Host key verification failed."),
			ErrLogin, "known_hosts:7", "ssh-keygen -R m1",
		},
		"a jump host that does not forward": {
			"ssh", fails("channel 0: open failed: administratively prohibited: open failed", "stdio forwarding failed",
				"Connection closed by UNKNOWN port 65535"),
			ErrLogin, "does not forward connections to it: channel 0: open failed: administratively prohibited", "AllowTcpForwarding",
		},
		"no way from the jump host": {
			"ssh", fails("channel 0: open failed: connect failed: No route to host", "Connection closed by UNKNOWN port 65535"),
			ErrUnreachable, "No route", "ssh m1",
		},
		"another user":        {"ssh", `echo 'Log in as "ubuntu".'; exit 142`, ErrLogin, `exit code 142: Log in as "ubuntu".`, "ssh.user"},
		"an expired password": {"ssh", "echo Your password has expired. >&2; exit 1", ErrLogin, "has expired", "account"},
		"requiretty":          {"sudo", "echo sudo: sorry, you must have a tty to run sudo >&2; exit 1", ErrLogin, "must have a tty", "!requiretty"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("REMOTE_PASSWORD", "any")
			h := session(t, Config{Batch: true})("m1")
			replace(t, c.program, c.script)
			err := h.Login(t.Context())
			if e, _ := errors.AsType[*exitcode.Error](err); !errors.Is(err, c.is) || !strings.Contains(err.Error(), c.says) ||
				!strings.Contains(e.Hint, c.hint) || len(err.Error()) > 800 {
				t.Errorf("%+v", e)
			}
		})
	}
}

func TestTheReasonForALostConnectionIsKept(t *testing.T) {
	h := session(t, Config{Batch: true})("m1")
	t.Chdir(t.TempDir())
	replace(t, "ssh", `case "$*" in
		*ControlMaster=yes*) mkfifo lost; printf '`+mark+`\nroot\n'; cat lost >&2 ;;
		*ControlMaster=no*) echo `+mark+`; echo 'Timeout, server m1 not responding.' >lost ;;
	esac; exit 255`)
	if _, err := h.Output(t.Context(), "true"); !errors.Is(err, ErrUnreachable) || !strings.Contains(err.Error(), "not responding") {
		t.Error(err)
	}
}

// This asks OpenSSH itself.
func TestTheRouteIncludesTheUsersConfiguration(t *testing.T) {
	ssh := must.Get(exec.LookPath("ssh"))(t)
	t.Chdir(t.TempDir())
	const text = "Host behind\n ProxyJump ada@gate\nHost piped\n ProxyCommand nc %h %p\nHost alias\n HostName 192.0.2.7\nHost except\n ProxyJump none\n"
	must.Do(t, os.WriteFile("config", []byte(text), 0o600))
	replace(t, "ssh", "exec "+ssh+` -F config "$@"`)
	for host, want := range map[string]Route{
		"plain": {"plain", ""}, "behind": {"behind", "ada@gate"}, "piped": {"piped", "nc %h %p"}, "alias": {"192.0.2.7", ""}, "except": {"except", ""},
	} {
		if got := RouteTo(t.Context(), config.SSH{Host: host}); got != want {
			t.Errorf("%s: %+v", host, got)
		}
	}
}

// This runs OpenSSH itself, whose connection is a command that ends at once.
func TestTheUsersLogLevelHidesNoCause(t *testing.T) {
	ssh := must.Get(exec.LookPath("ssh"))(t)
	host := session(t, Config{Batch: true})
	t.Chdir(t.TempDir())
	replace(t, "ssh", "exec "+ssh+` -F config "$@"`)
	for _, level := range []string{"QUIET", "DEBUG3"} {
		must.Do(t, os.WriteFile("config", []byte("ProxyCommand sh -c 'read banner'\nIdentityAgent none\nIdentityFile none\nLogLevel "+level+"\n"), 0o600))
		if said := fmt.Sprint(host("m1").Login(t.Context())); !strings.Contains(said, "Connection closed") || strings.Contains(said, "debug") {
			t.Errorf("%s: %s", level, said)
		}
	}
}

func TestAJumpHostOfTheUsersConfigurationIsNotFlooded(t *testing.T) {
	host := session(t, Config{Batch: true})
	t.Chdir(t.TempDir())
	replace(t, "ssh", `[ "$1" != -G ] || exec echo proxyjump gate
		touch $$; sleep 0.3; test $(ls | wc -l) -le 10 || exit 255; rm $$; printf '`+mark+`\nroot\n'; exec cat`)
	var all errgroup.Group
	for i := range 30 {
		all.Go(func() error { return host(fmt.Sprint("w", i)).Login(t.Context()) })
	}
	if err := all.Wait(); err != nil {
		t.Errorf("more logged in at once than sshd allows: %v", err)
	}
}
