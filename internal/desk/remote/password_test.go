package remote

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/remotetest"
)

// The sudo here keeps what it is sent. The case "shared" is the mutant: there, the worker learns the masters' password.
func TestAPasswordCanBeKeptToTheMasters(t *testing.T) {
	t.Setenv("REMOTE_PASSWORD", "any") // the user is not root
	remotetest.FakeSSH(t)
	replace(t, "sudo", `[ "$2" != -n ] && head -n 1 >"$REMOTE_HOST"`)
	workers := func() (string, error) { return "workers", nil }
	for name, c := range map[string]struct {
		setting string
		second  func() (string, error)
		want    string
	}{
		"shared":             {"", workers, "masters"},
		"per role":           {config.PasswordPerRole, workers, "workers"},
		"only the masters'":  {config.PasswordPerRole, nil, ""},
		"explicitly trusted": {config.PasswordShared, nil, "masters"},
	} {
		t.Chdir(t.TempDir())
		warned := ""
		s := must.Get(Open(Config{
			Password: func() (string, error) { return "masters", nil }, WorkerPassword: c.second, Exposed: func(w string) { warned += w },
		}))(t)
		for _, m := range []struct{ name, want string }{{"m1", "masters"}, {"w1", c.want}} {
			err := s.Host(config.Machine{Name: m.name, Master: m.name == "m1", SSH: config.SSH{Host: m.name, SudoPassword: c.setting}}).Login(t.Context())
			if got, _ := os.ReadFile(m.name); strings.TrimSpace(string(got)) != m.want || errors.Is(err, ErrLogin) != (m.want == "") {
				t.Errorf("%s: %s has got %q, want %q: %v", name, m.name, got, m.want, err)
			}
		}
		if s.Close(); (warned == "w1") != (c.setting == "") || warned != "w1" && warned != "" {
			t.Errorf("%s: warned of %q", name, warned)
		}
	}
}
