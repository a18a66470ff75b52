package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestRepositoryOptions(t *testing.T) {
	for args, want := range map[string]string{
		"": "",
		"-release -key K -url https://example.com/a/":     "",
		"-key K -url http://127.0.0.1:8080":               "",
		"-release -url https://example.com":               "no key",
		"-url https://example.com":                        "no key",
		"-release -key K":                                 `-url is ""`,
		"-key K -url example.com":                         "-url is",
		"-key K -url https://example.com/$HOME":           "-url is",
		"-key K -url https://me:secret@example.com":       "-url is",
		"-key K -url https://example.com -formats tar.gz": "needs deb or rpm",
	} {
		_, err := parse(strings.Fields(args))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", args, err, want)
		}
	}
}

func TestFingerprints(t *testing.T) {
	const listed = "sec:u:3072:\nfpr:::::::::AA:\ngrp:::::::::00:\nssb:u:3072:\nfpr:::::::::SUB:\nsec:u:255:\nfpr:::::::::BB:\n"
	if got := fingerprints(listed); !slices.Equal(got, []string{"AA", "BB"}) {
		t.Errorf("got %q", got)
	}
}

func TestMacOSOnlyIfAskedFor(t *testing.T) {
	for _, o := range []options{{formats: []string{"deb", "rpm"}}, {formats: []string{"tar.gz"}, only: []string{"podmaster"}}} {
		if made, err := (&build{options: o}).forMacOS(t.Context(), "arm64"); made != nil || err != nil {
			t.Errorf("%+v: %q, %v", o, made, err)
		}
	}
}

func someScript() string {
	return (&repository{options: options{url: "https://example.com/a"}, fingerprint: "AA", public: []byte("the key\n")}).script()
}

// withManager returns a machine of root's, with a package manager that prints its arguments and
// ends with $CODE. TestRepositories in test/packages has the real ones.
func withManager(t *testing.T, manager string) machine {
	t.Helper()
	m := newMachine(t)
	m.write(t, "/usr/bin/id", "#!/bin/sh\necho ${USER_ID:-0}\n")
	m.write(t, "/usr/bin/"+manager, "#!/bin/sh\necho "+manager+" \"$@\"\nexit ${CODE:-0}\n")
	for _, name := range []string{"cat", "mkdir", "mktemp", "mv", "rm", "uname"} {
		path, err := exec.LookPath(name)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(path, filepath.Join(m.root, "usr/bin", name)); err != nil {
			t.Fatal(err)
		}
	}
	return m
}

// pipe gives a script to sh on its standard input, as curl does.
func (m machine) pipe(t *testing.T, script, env string, args ...string) (string, error) {
	cmd := exec.CommandContext(t.Context(), "/bin/sh", append([]string{"-s", "--"}, args...)...)
	cmd.Stdin, cmd.Env = strings.NewReader(m.paths.Replace(script)), append(strings.Fields(env), "PATH="+m.root+"/usr/bin")
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestInstallScript(t *testing.T) {
	for manager, source := range map[string]string{"apt-get": "/etc/apt/sources.list.d/hactl.list", "dnf": "/etc/yum.repos.d/hactl.repo"} {
		for _, tc := range []struct{ env, args, want, url string }{ // without url it must fail
			{"", "", " hactl\n", "https://example.com/a/"},
			{"", "hactl-kube=1.2.3 podmaster", " hactl-kube=1.2.3 podmaster\n", "https://example.com/a/"},
			{"HACTL_REPOSITORY=http://mirror.example.com/", "", " hactl\n", "http://mirror.example.com/"},
			{"HACTL_REPOSITORY=http://example.com/]", "", "may only have", ""},
			{"HACTL_REPOSITORY=example.com", "", "must begin with", ""},
			{"", "--help", "usage:", ""},
			{"USER_ID=1000", "", "only root", ""},
			{"CODE=1", "", "nothing was installed", ""},
		} {
			m := withManager(t, manager)
			for range 2 {
				out, err := m.pipe(t, someScript(), tc.env, strings.Fields(tc.args)...)
				if (err == nil) != (tc.url != "") || !strings.Contains(out, tc.want) {
					t.Errorf("%s, %+v: %v\n%s", manager, tc, err, out)
				}
			}
			added, err := os.ReadFile(filepath.Join(m.root, source))
			if (err == nil) != (tc.url != "") || err == nil && strings.Count(string(added), tc.url) != 1 {
				t.Errorf("%s, %+v: %s has %q, %v", manager, tc, source, added, err)
			}
		}
	}
	if out, err := withManager(t, "zypper").pipe(t, someScript(), ""); err == nil || !strings.Contains(out, "neither apt-get nor dnf") {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestPartialScriptDoesNothing(t *testing.T) {
	acts := func(script string) bool {
		m := withManager(t, "apt-get")
		for end := range len(strings.TrimSpace(script)) {
			if script[end] != '\n' && script[end] != ' ' && end < len(script)-20 {
				continue // the ends of words are enough
			}
			if _, _ = m.pipe(t, script[:end], ""); m.has("/etc/apt") {
				return true
			}
		}
		return false
	}
	if acts(someScript()) {
		t.Error("a part of the script has changed the machine")
	}
	if mutant := strings.Replace(someScript(), "\n{ #", "\n#", 1); !acts(mutant) {
		t.Error("the mutant without braces is not caught")
	}
}
