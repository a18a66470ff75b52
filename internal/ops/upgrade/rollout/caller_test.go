package rollout

import (
	"bufio"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestAnOlderUpgradeIsKnownByItsCommandLine(t *testing.T) {
	for line, want := range map[string]bool{
		"upgrade work --name m1": true, // as the agents of all releases start it
		"upgrade work":           true,
		"upgrade workers":        false,
		"upgrade apply":          false,
		"script upgrade work":    false,
	} {
		args := strings.Fields(line)
		cmd := exec.Command("sh", args...) // the first is the name of its script
		cmd.Dir = t.TempDir()
		stdin, inErr := cmd.StdinPipe()
		stdout, outErr := cmd.StdoutPipe()
		must.Do(t, errors.Join(inErr, outErr, os.WriteFile(filepath.Join(cmd.Dir, args[0]), []byte("echo; read line; exit 0"), 0o600), cmd.Start()))
		_, err := bufio.NewReader(stdout).ReadByte()
		if isUpgradeProcess(cmd.Process.Pid) != want {
			t.Errorf("%s: want %v", line, want)
		}
		must.Do(t, errors.Join(err, stdin.Close(), cmd.Wait()))
	}
}

func TestAnUpgradeTellsTheCommandsThatItStarts(t *testing.T) {
	var out strings.Builder
	m := &host{Options: Options{Progress: &out}}
	must.Do(t, m.exec(t.Context(), "env", "-u", "UNUSED"))
	getenv := func(name string) string {
		_, after, _ := strings.Cut("\n"+out.String(), "\n"+name+"=")
		value, _, _ := strings.Cut(after, "\n")
		return value
	}
	if !StartedByUpgrade(getenv) || StartedByUpgrade(os.Getenv) {
		t.Errorf("the command: %v; this test: %v", StartedByUpgrade(getenv), StartedByUpgrade(os.Getenv))
	}
}
