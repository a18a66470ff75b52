package remote

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// This asks OpenSSH itself what it would do with each command line. The mutant has no options against forwarding.
func TestNothingIsForwarded(t *testing.T) {
	ssh := must.Get(exec.LookPath("ssh"))(t)
	host := session(t, Config{})
	t.Chdir(t.TempDir())
	const text = "ForwardAgent yes\nForwardX11 yes\nGSSAPIDelegateCredentials yes\nTunnel yes\n" +
		"RemoteForward 2222 127.0.0.1:22\nLocalForward 2223 127.0.0.1:22\nDynamicForward 2224\n"
	must.Do(t, os.WriteFile("config", []byte(text), 0o600))
	fake := must.Get(exec.LookPath("ssh"))(t)
	replace(t, "ssh", `[ "$1" = -G ] || `+ssh+` -F config -G "$@" >>resolved; exec `+fake+` "$@"`)
	forwarded := func(name string) (found []string) {
		must.Get(host(name).Output(t.Context(), "true"))(t)
		resolved, err := os.ReadFile("resolved")
		if err != nil || strings.Count(string(resolved), "hostname "+name+"\n") != 2 { // the login and the command
			t.Fatalf("%v: %s", err, resolved)
		}
		for _, on := range []string{
			"forwardagent yes", "forwardx11 yes", "tunnel point", "remoteforward 2222", "localforward 2223", "dynamicforward 2224",
			"gssapidelegatecredentials yes",
		} {
			if strings.Contains(string(resolved), "\n"+on) {
				found = append(found, on)
			}
		}
		return found
	}
	if found := forwarded("w1"); found != nil {
		t.Errorf("ssh would use %q", found)
	}
	defer func(right []string) { shared = right }(shared)
	if shared = slices.Clone(shared[len(unforwarded):]); len(forwarded("w2")) < 6 { // not every build has Kerberos
		t.Error("the mutant forwards less than the configuration says")
	}
}
