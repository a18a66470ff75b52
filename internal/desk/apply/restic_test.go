package apply

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/desk/remote"
)

func TestResticIsInstalledAndItsVersionChecked(t *testing.T) {
	const (
		restic   = `version=$(cat "${0%/*}/version") && echo restic $version compiled with go1.19.8 on linux/amd64`
		provides = `case "$*" in *install*restic) echo %s >"${0%%/*}/version";; esac`
	)
	for name, c := range map[string]struct{ manager, script, restic, want string }{
		"it is there":       {"apt-get", "exit 1", "echo restic 0.14.0 compiled", ""},
		"an old one is":     {"apt-get", "exit 1", "echo restic 0.9.6 compiled", "0.9.6 is too old"},
		"Debian 13":         {"apt-get", fmt.Sprintf(provides, "0.18.0"), restic, ""},
		"Ubuntu 22.04":      {"apt-get", fmt.Sprintf(provides, "0.12.1"), restic, "0.12.1 is too old"},
		"Fedora":            {"dnf", fmt.Sprintf(provides, "0.18.1"), restic, ""},
		"RHEL without EPEL": {"dnf", "echo No match for argument: restic; exit 1", restic, "EPEL"},
		"openSUSE":          {"zypper", fmt.Sprintf(provides, "0.17.3"), restic, ""},
		"no manager":        {"pacman", "", restic, "neither apt, dnf nor zypper"},
	} {
		t.Run(name, func(t *testing.T) {
			m := fakePrograms(t, map[string]string{c.manager: c.script, "restic": c.restic, "apt-mark": "", "dpkg": ""})
			args := shell("install", "restic")
			args[2] = strings.TrimSuffix(args[2], `"$@"`) + fmt.Sprintf(`cache=%s; has() { [ $1 = %s ]; }; "$@"`, t.TempDir(), c.manager)
			out, err := remote.Output(t.Context(), m.host, remote.Command{Args: args})
			said, onlyWarns := string(out), strings.Contains(c.want, "too old")
			if err != nil {
				said = err.Error()
			}
			if (said == "") != (c.want == "") || !strings.Contains(said, c.want) || (len(out) > 0) != onlyWarns {
				t.Errorf("%q, %v; want %q", out, err, c.want)
			}
		})
	}
}
