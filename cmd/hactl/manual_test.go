package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/test/must"
)

var (
	// code matches a fenced block with its language, or a span of code.
	code = regexp.MustCompile("(?s)```(\\w*)\n(.*?)```|`([^`]+)`")
	// typedCommand matches what follows hactl at the start of a shell command, up to its end.
	typedCommand = regexp.MustCompile(`(?m)(?:^|[(;|&]|\bsudo|\bdo) *(?:\w+=\S+ +)*(?:\S*bin/)?hactl +([^\n#;&|<>()]*)`)
	commandWord  = regexp.MustCompile(`^[a-z][a-z-]*$`)
)

// mistakesIn returns the commands and flags in a page that hactl does not have, and how many
// commands it has checked.
func mistakesIn(app *cli.App, page string) (mistakes []string, checked int) {
	for _, m := range code.FindAllStringSubmatch(page, -1) {
		script := strings.ReplaceAll(m[3], "\n", " ")
		if strings.Contains(script, " … ") { // a quoted message
			continue
		}
		if m[1] == "sh" {
			script = strings.ReplaceAll(m[2], "\\\n", " ")
		}
		for _, typed := range typedCommand.FindAllStringSubmatch(script, -1) {
			checked++
			if word := unknownWord(app, strings.Fields(typed[1])); word != "" {
				mistakes = append(mistakes, fmt.Sprintf("hactl %s: there is no %s", strings.TrimSpace(typed[1]), word))
			}
		}
	}
	return mistakes, checked
}

func unknownWord(app *cli.App, words []string) string {
	commands, flags := app.Commands, app.Flags
	for _, word := range words {
		name, _, _ := strings.Cut(strings.Trim(word, "[]…"), "=")
		switch c := find(commands, word); {
		case word == "--":
			return ""
		case name == "-" || name == "--help" || name == "--version":
		case strings.HasPrefix(name, "-"):
			if flagOf(flags, name) == nil {
				return name
			}
			commands = nil
		case c != nil:
			commands, flags = c.Subcommands, c.Flags
			if c.ArgsUsage != "" && len(commands) > 0 { // takes arguments as well
				return ""
			}
		case len(commands) > 0 && commandWord.MatchString(word):
			return word
		}
	}
	return ""
}

func TestTheManualsCommandsExist(t *testing.T) {
	app, total := testApp(), 0
	for _, pattern := range []string{"README.md", "CHANGELOG.md", "docs/*.md", "docs/reference/*.md"} {
		paths := must.Get(filepath.Glob(filepath.Join("..", "..", pattern)))(t)
		for _, path := range paths {
			page := must.Get(os.ReadFile(path))(t)
			mistakes, checked := mistakesIn(app, string(page))
			total += checked
			for _, mistake := range mistakes {
				t.Errorf("%s: %s", path, mistake)
			}
		}
	}
	if total < 200 {
		t.Errorf("only %d commands were found: the pattern is wrong", total)
	}
	wrong := "`hactl etcd members`\n```sh\n(umask 077 && hactl token create \\\n  --master > f)\nhactl status -o json # --no\n```"
	if mistakes, _ := mistakesIn(app, wrong); len(mistakes) != 2 {
		t.Errorf("of two mistakes, these were found: %q", mistakes)
	}
}
