//go:build e2e && upgrade

package e2e

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/compat"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
)

var record = flag.Bool("record", false, "write down what the programs of the first release say")

// uses are the command lines whose exit codes are recorded. None of them may find a cluster.
var uses = []string{
	"hactl", "hactl --nosuch", "hactl nosuch", "hactl version", "hactl --version", "hactl agent x", "hactl bootstrap x",
	"hactl bootstrap --config ROOT/none.yaml --dry-run --root ROOT", "hactl cert", "hactl cert ls --root ROOT", "hactl cert ls -o xml",
	"hactl cert renew --root ROOT", "hactl config print-defaults", "hactl config print-defaults x", "hactl config show --root ROOT",
	"hactl config validate ROOT/none.yaml", "hactl config validate --root ROOT", "hactl config render-units --root ROOT",
	"hactl dev status --dir ROOT/none", "hactl dev down --dir ROOT/none", "hactl dev kill --dir ROOT/none m1 etcd", "hactl dev up x",
	"hactl etcd", "hactl etcd run x", "hactl etcd member remove --root ROOT", "hactl events x", "hactl join x", "hactl kubeconfig --root ROOT",
	"hactl leave x", "hactl preflight x", "hactl reset x", "hactl singleton move --root ROOT", "hactl status -o xml", "hactl status x",
	"hactl token create", "hactl token create x", "hactl watchdog status x",
}

// TestRecordIsTrue compares the output of the first release's programs with the record, or writes
// the record.
func TestRecordIsTrue(t *testing.T) {
	first := must.Get(programs.Releases()[0].Programs(t.Context()))(t)
	run := func(program string, args ...string) (string, error) {
		cmd := exec.CommandContext(t.Context(), filepath.Join(first, program), args...)
		cmd.Env = []string{"HOME=" + compat.Home}
		out, err := cmd.Output()
		return string(out), err
	}
	var options, exits []string
	for _, program := range []string{"hactl", "podmaster"} {
		all := must.Get(compat.Help(program, func(args ...string) (string, error) { return run(program, args...) }))(t)
		for _, o := range all {
			options = append(options, o.Line())
		}
	}
	for _, use := range uses {
		args := strings.Fields(strings.ReplaceAll(use, "ROOT", t.TempDir()))
		code := 0
		_, err := run(args[0], args[1:]...)
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			code = exit.ExitCode()
		} else if err != nil {
			t.Fatal(err)
		}
		exits = append(exits, fmt.Sprintf("%d\t%s", code, use))
	}
	for name, lines := range map[string][]string{"options.txt": options, "exits.txt": exits} {
		text := strings.Join(lines, "\n") + "\n"
		switch {
		case *record:
			must.Do(t, os.WriteFile(filepath.Join(repo(t), "test/compat/recorded", name), []byte(text), 0o644))
		case compat.Recorded(name) != text:
			t.Errorf("test/compat/recorded/%s is not what the first release says; -record writes it", name)
		}
	}
}
