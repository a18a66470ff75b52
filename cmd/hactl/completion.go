package main

import (
	"cmp"
	"embed"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/dev"
)

//go:embed completion
var completionScripts embed.FS

func completionCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:      "completion",
		Usage:     "print the script with which a shell completes hactl's commands, flags and names",
		ArgsUsage: "bash|zsh|fish",
		Description: "hactl's packages install it. Without them, for all later shells:\n" +
			"    hactl completion bash > /etc/bash_completion.d/hactl           # or source <(hactl completion bash) in ~/.bashrc\n" +
			"    hactl completion zsh > /usr/local/share/zsh/site-functions/_hactl\n" +
			"    hactl completion fish > ~/.config/fish/completions/hactl.fish",
		Action: func(c *cli.Context) error {
			text, err := completionScripts.ReadFile("completion/hactl." + c.Args().First())
			if c.NArg() != 1 || err != nil {
				return exitcode.Errorf(exitcode.Usage, "want one of the shells bash, zsh and fish, got %q", c.Args().Slice()).
					WithHint("hactl completion bash")
			}
			_, err = e.stdout.Write(text)
			return err
		},
	}
}

// completeCommand is called by the shells' scripts, with the words up to the cursor. Each line
// that it prints is a word and, after a tab, its meaning; the word ":files" stands for file
// names. urfave/cli's own completion only knows commands and flags.
func completeCommand(e *env) *cli.Command {
	return &cli.Command{
		Name: "__complete", Hidden: true, SkipFlagParsing: true,
		Action: func(c *cli.Context) error {
			for _, o := range complete(c.App, e, c.Args().Slice()) {
				fmt.Fprintf(e.stdout, "%s\t%s\n", o.word, o.text)
			}
			return nil
		},
	}
}

// offer is a word that could stand at the cursor.
type offer struct{ word, text string }

// files offers file names.
var files = []offer{{word: ":files"}}

// typed is how the words before the cursor were understood.
type typed struct {
	path     []string // the command's names
	command  *cli.Command
	commands []*cli.Command    // that can come next
	flags    []cli.Flag        // that can come next
	open     cli.Flag          // the flag whose value is at the cursor
	args     int               // arguments so far
	values   map[string]string // of flags
}

// complete returns what can replace the last word.
func complete(app *cli.App, e *env, words []string) []offer {
	if len(words) == 0 {
		return nil
	}
	last := words[len(words)-1]
	t := read(app, words[:len(words)-1])
	if last == "=" { // bash splits --flag=value there
		last = ""
	}
	before, _, assigned := strings.Cut(last, "=")
	var all []offer
	switch flag := flagNamed(t.flags, before); {
	case t.open != nil:
		all = t.valueOf(t.open, e)
	case assigned && flag != nil:
		for _, o := range t.valueOf(flag, e) {
			if o.word != files[0].word { // no shell completes file names after other text
				all = append(all, offer{before + "=" + o.word, o.text})
			}
		}
	case strings.HasPrefix(last, "-"):
		all = t.flagOffers()
	case t.args == 0 && len(t.commands) > 0:
		for _, c := range t.commands {
			if !c.Hidden && c.Name != "help" {
				all = append(all, offer{c.Name, c.Usage})
			}
		}
	default:
		all = t.argument(e)
	}
	return slices.DeleteFunc(all, func(o offer) bool {
		return o.word != files[0].word && !strings.HasPrefix(o.word, last)
	})
}

// read follows the words through the commands, as cli does after flagsFirst.
func read(app *cli.App, words []string) typed {
	t := typed{commands: app.Commands, flags: app.Flags, values: map[string]string{}}
	for _, w := range words {
		c := find(t.commands, w)
		switch {
		case t.open != nil && w == "=":
		case t.open != nil:
			t.values[t.open.Names()[0]], t.open = w, nil
		case strings.HasPrefix(w, "-") && w != "-":
			name, value, assigned := strings.Cut(w, "=")
			switch flag := flagNamed(t.flags, name); {
			case flag != nil && assigned:
				t.values[flag.Names()[0]] = value
			case flag != nil && takesNext(t.flags, w):
				t.open = flag
			}
		case t.args == 0 && c != nil:
			t.path, t.command, t.commands, t.flags = append(t.path, c.Name), c, c.Subcommands, c.Flags
		default:
			t.args++
		}
	}
	return t
}

// flagNamed is flagOf for a word that may be no flag at all.
func flagNamed(flags []cli.Flag, typed string) cli.Flag {
	if !strings.HasPrefix(typed, "-") {
		return nil
	}
	return flagOf(flags, typed)
}

// usageOf is a flag's help on one line, without the marks around its value's name.
func usageOf(f cli.Flag) string {
	if d, ok := f.(cli.DocGenerationFlag); ok {
		return strings.ReplaceAll(strings.ReplaceAll(d.GetUsage(), "`", ""), "\n", " ")
	}
	return ""
}

func (t typed) flagOffers() []offer {
	all := []offer{{"--help", "show help"}}
	for _, f := range t.flags {
		if v, ok := f.(cli.VisibleFlag); ok && v.IsVisible() && f.Names()[0] != "help" {
			all = append(all, offer{"--" + f.Names()[0], usageOf(f)})
		}
	}
	return all
}

// choice matches a help text that lists all values: "table, wide, json or yaml".
var choice = regexp.MustCompile(`^([a-z0-9-]+)((?:, [a-z0-9-]+)*) or ([a-z0-9-]+)$`)

// valueOf offers values for a flag.
func (t typed) valueOf(f cli.Flag, e *env) []offer {
	name := f.Names()[0]
	if m := choice.FindStringSubmatch(usageOf(f)); m != nil {
		return offers(strings.Split(m[1]+m[2]+", "+m[3], ", ")...)
	}
	if strings.Contains(usageOf(f), "`MOMENT`") {
		return offers("latest")
	}
	switch name {
	case "name", "without", "lost", "to":
		return offers(t.masters(e)...)
	}
	s, isString := f.(*cli.StringFlag)
	if takesFile := isString && s.TakesFile; takesFile || strings.HasSuffix(name, "file") {
		return files
	}
	return nil
}

// argument offers what the command's ArgsUsage names: `MASTER PROCESS`, `[FILE|-|NAME]`.
func (t typed) argument(e *env) []offer {
	if t.command == nil {
		return nil
	}
	usage := strings.Fields(strings.NewReplacer("[", "", "]", "", "…", "").Replace(t.command.ArgsUsage))
	if complete := t.args >= len(usage) && !strings.Contains(t.command.ArgsUsage, "…"); len(usage) == 0 || complete {
		return nil
	}
	var all []offer
	for word := range strings.SplitSeq(usage[min(t.args, len(usage)-1)], "|") {
		switch {
		case word == "MASTER", word == "BACKEND", word == "NAME" && t.path[0] == "etcd":
			all = append(all, offers(t.masters(e)...)...)
		case word == "NAME" && t.path[0] == "singleton":
			all = append(all, offers(t.singletons(e)...)...)
		case word == "ADDON" && slices.Contains([]string{"enable", "disable", "ls"}, t.command.Name):
			all = append(all, offers(config.AddonNames()...)...)
		case word == "PROCESS", word == "UNIT":
			all = append(all, offers("etcd", "kube-apiserver", "lb", "agent", "kube-scheduler", "kube-controller-manager")...)
		case word == "FILE", word == "DROP-IN", word == "DIR", word == "PATH":
			all = append(all, files...)
		case word == strings.ToLower(word) && word != "-" && !strings.Contains(word, ":"):
			all = append(all, offers(word)...)
		}
	}
	return all
}

// bare matches what a shell takes as one word without quotes.
var bare = regexp.MustCompile(`^[\w@%+,./-]+$`)

func offers(words ...string) []offer {
	var all []offer
	for _, w := range words {
		if bare.MatchString(w) {
			all = append(all, offer{word: w})
		}
	}
	return all
}

// cluster is the configuration of this machine, or of the one below --root; nil if there is none.
func (t typed) cluster(e *env) *config.Cluster {
	c, err := config.Load(layout.Layout{Root: cmp.Or(t.values["root"], e.getenv("HACTL_ROOT"))})
	if err != nil {
		return nil
	}
	return c
}

func (t typed) masters(e *env) []string {
	if t.path[0] == "dev" {
		dir, err := filepath.Abs(cmp.Or(t.values["dir"], e.getenv("HACTL_DEV_DIR"), defaultDevDir(e)))
		if err != nil {
			return nil
		}
		f, err := dev.Open(dir)
		if err != nil {
			return nil
		}
		return f.MasterNames()
	}
	if c := t.cluster(e); c != nil {
		return c.MasterNames()
	}
	return nil
}

func (t typed) singletons(e *env) (names []string) {
	if c := t.cluster(e); c != nil {
		for _, s := range c.Singletons {
			names = append(names, s.Name)
		}
	}
	return names
}
