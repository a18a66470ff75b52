package main

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/secret"
	"github.com/hactl/hactl/test/must"
)

func TestEverySecretsFlagIsHidden(t *testing.T) {
	suspect := regexp.MustCompile(`(^|-)(key|keyfile|token|password|secret|credentials|identity)(-|$)`)
	var found []string
	walk("", testApp().Commands, func(path string, c *cli.Command) {
		for _, f := range c.Flags {
			name := f.Names()[0]
			found = append(found, name)
			if _, isText := f.(*cli.StringFlag); isText && suspect.MatchString(name) && !slices.Contains(secretFiles, name) {
				t.Errorf("%s --%s is not in secretFiles", path, name)
			}
		}
	})
	for _, name := range secretFiles {
		if !slices.Contains(found, name) {
			t.Errorf("no command has --%s", name)
		}
	}
}

func TestASecretInPlaceOfItsFile(t *testing.T) {
	root := t.TempDir()
	file := filepath.Join(root, "prod.age")
	must.WriteFile(t, file, "age-encryption.org/v1\n")
	key := "AGE-SECRET-KEY-1" + strings.Repeat("Q", 58)
	refused := func(value, says string, code int, args ...string) {
		t.Helper()
		o := try(t, "", args...)
		if o.want(args[0], code, says); strings.Contains(o.talk, value) {
			t.Errorf("%s prints the secret: %s", args[0], o.talk)
		}
	}
	refused(key, "is a key for backups", exitcode.Usage, "backup", "verify", "--root", root, "--identity", key, file)
	refused(key, "is a key for backups", exitcode.Usage, "backup", "verify", "--root", root, "--identity", file, key)
	refused(key, "is a key for backups", exitcode.Usage, "version", key)
	refused("AAAA", "is a private key", exitcode.Usage, "backup", "verify", "-----BEGIN PRIVATE KEY-----\nAAAA")
	refused("hunter2", secret.Hidden, exitcode.Failed, "backup", "verify", "--root", root, "-i", "hunter2", file)
	try(t, "", "backup", "verify", "--root", root, "-i", "recovry.key", file).want("a mistyped name", exitcode.Failed, "open recovry.key")
	t.Setenv("HACTL_IDENTITY", key)
	refused(key, secret.Hidden, exitcode.Failed, "backup", "verify", "--root", root, file)

	token := "hactl-worker1." + strings.Repeat("a", 100) + ".0123abcd"
	if err := refuseSecretArguments([]string{"join", "--worker", token}); err != nil {
		t.Errorf("join takes its token as an argument: %v", err)
	}
}
