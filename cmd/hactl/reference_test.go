package main

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/test/must"
)

var update = flag.Bool("update", false, "rewrite docs/reference/cli.md")

func TestCommandReferenceIsCurrent(t *testing.T) {
	const path = "../../docs/reference/cli.md"
	want := reference()
	if *update {
		must.Do(t, atomicfile.MkdirWrite(path, []byte(want), 0o644, 0o755))
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Errorf("%s differs from the help (%v); run: go test ./cmd/hactl -run TestCommandReference -update", path, err)
	}
}

const referenceHead = `# Command reference

Generated from 'hactl --help' by 'go test ./cmd/hactl -run TestCommandReference -update'. A master is a control-plane node.

| Topic | Rule |
|---|---|
| Changes | Commands that change a cluster take '--dry-run', '--yes' and '--reason'. |
| Confirmation | On a terminal, a command that destroys something asks first, unless '--yes' is given. |
| Scripts | Without a terminal and without '--yes', such a command is refused (exit code 3). Exceptions: 'adopt', 'leave', 'token rotate', 'token revoke ID' and 'upgrade apply' proceed; 'secrets rotate' and 'cert rotate-all', 'rotate-ca', 'rotate-sa' and 'revoke-node' only print their plan. |
| Environment | A flag's variable is shown in brackets. hactl warns on stderr when 'HACTL_YES' or 'HACTL_FORCE' overrides a safeguard. |
| Spellings | 'ls' is also 'list', and 'rm' is also 'remove'. |
| Dev cluster | On a machine with no configuration, state or logs of a real master or worker, commands use the dev cluster ('HACTL_DEV_DIR', or the default one) and say so on stderr. They act on its first running master, or on that of '--name'. These commands never do: %s. Nor does 'backup ls' with a destination. |

`

// reference returns the help of all commands as one page. Flags that many commands have are
// described once.
func reference() string {
	e := &env{getenv: variables{"HOME": "~"}.get}
	commands := newApp(e).Commands
	uses := map[string]int{}
	var common []string
	walk("", commands, func(_ string, c *cli.Command) {
		for _, f := range c.Flags {
			if uses[flagLine(f)]++; uses[flagLine(f)] == 6 && f.Names()[0] != "timeout" {
				common = append(common, flagLine(f))
			}
		}
	})
	slices.Sort(common)
	var b strings.Builder
	fmt.Fprintf(&b, strings.NewReplacer(" '", " `", "('", "(`", "' ", "` ", "',", "`,", "'.", "`.").Replace(referenceHead), "`"+strings.Join(forThisMachine, "`, `")+"`")
	fmt.Fprintf(&b, "## Common flags\n\n```text\n%s\n```\n", strings.Join(common, "\n"))
	for _, g := range commandGroups(e) {
		fmt.Fprintf(&b, "\n## %s\n", g.title)
		for _, c := range g.commands {
			describe(&b, "hactl", find(commands, c.Name), common)
		}
	}
	return b.String()
}

func flagLine(f cli.Flag) string { return strings.ReplaceAll(f.String(), "\t", "  ") }

func describe(b *strings.Builder, parent string, c *cli.Command, common []string) {
	if c.Hidden {
		return
	}
	path := parent + " " + c.Name
	var own, shared []string
	for _, f := range c.VisibleFlags() {
		if slices.Contains(common, flagLine(f)) {
			shared = append(shared, "[--"+f.Names()[0]+"]")
		} else {
			own = append(own, "  "+flagLine(f))
		}
	}
	fmt.Fprintf(b, "\n### %s\n\n%s%s.\n", path, strings.ToUpper(c.Usage[:1]), c.Usage[1:])
	var parts []string
	if len(c.Flags) > 0 || c.ArgsUsage != "" {
		synopsis := strings.TrimSpace(strings.Join(slices.Concat([]string{path}, shared, []string{c.ArgsUsage}), " "))
		parts = append(parts, strings.Join(append([]string{synopsis}, own...), "\n"))
	}
	if c.Description != "" {
		parts = append(parts, c.Description)
	}
	if len(parts) > 0 {
		fmt.Fprintf(b, "\n```text\n%s\n```\n", strings.Join(parts, "\n\n"))
	}
	for _, sub := range c.Subcommands {
		describe(b, path, sub, common)
	}
}
