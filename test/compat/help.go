package compat

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Option is a flag of a command, as described by its --help.
type Option struct {
	Command string   // "hactl etcd member list"
	Names   []string // "--output", "-o"; empty: the command itself
	Value   bool     // the flag takes a value
	Default string   // if it is not given; empty: none, or described in words
	Env     []string // environment variables that also set it
}

// Help returns the options of a program and all of its commands, from their --help. run returns the
// program's output for the given arguments.
func Help(program string, run func(args ...string) (string, error)) ([]Option, error) {
	var all []Option
	var ask func(path []string) error
	ask = func(path []string) error {
		text, err := run(append(slices.Clone(path), "--help")...)
		if err != nil {
			return fmt.Errorf("%s %s --help: %w", program, strings.Join(path, " "), err)
		}
		options, commands := parseHelp(strings.Join(append([]string{program}, path...), " "), text)
		all = append(all, options...)
		for _, c := range commands {
			if err := ask(append(slices.Clone(path), c)); err != nil {
				return err
			}
		}
		return nil
	}
	return all, ask(nil)
}

var (
	optionName    = regexp.MustCompile(`(--?[A-Za-z0-9][A-Za-z0-9-]*)( [^-\s,\]][^\s,\]]*)?`)
	optionDefault = regexp.MustCompile(`\(default: ("[^"]*"|true|false|[0-9][^ )]*)\)`)
	optionEnv     = regexp.MustCompile(`\[(\$[A-Z0-9_]+(?:, \$[A-Z0-9_]+)*)\]$`)
)

// parseHelp returns the options and the names of the subcommands in a help text of urfave/cli. Each
// section has one line per option or command, with its description in a second column.
func parseHelp(command, text string) (options []Option, commands []string) {
	options = []Option{{Command: command}}
	section := ""
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\n ")
		if line != "" && line[0] != ' ' {
			section = strings.TrimSuffix(line, ":")
			continue
		}
		line, indented := strings.CutPrefix(line, "   ")
		head, about, _ := strings.Cut(line, "  ")
		switch {
		case !indented || head == "" || head[0] == ' ':
		case section == "COMMANDS":
			if name, _, _ := strings.Cut(head, ","); name != "help" {
				commands = append(commands, name)
			}
		case strings.HasSuffix(section, "OPTIONS") && head[0] == '-':
			o := Option{Command: command}
			for _, m := range optionName.FindAllStringSubmatch(head, -1) {
				if !slices.Contains(o.Names, m[1]) {
					o.Names = append(o.Names, m[1])
				}
				o.Value = o.Value || m[2] != ""
			}
			if m := optionDefault.FindAllStringSubmatch(about, -1); m != nil {
				o.Default = m[len(m)-1][1]
			}
			if m := optionEnv.FindStringSubmatch(about); m != nil {
				o.Env = strings.Split(m[1], ", ")
			}
			options = append(options, o)
		}
	}
	return options, commands
}

// Line returns o in the format of the record.
func (o Option) Line() string {
	fields := []string{o.Command}
	if len(o.Names) > 0 {
		kind := "switch"
		if o.Value {
			kind = "value"
		}
		fields = append(fields, strings.Join(o.Names, ","), kind, o.Default, strings.Join(o.Env, ","))
	}
	return strings.Join(fields, "\t")
}

// LostOptions lists the recorded commands and flags of a program that are gone, and flags that have
// another default or that now take a value, or no longer do.
func LostOptions(program string, now []Option) []string {
	var lost []string
	for _, line := range lines("options.txt") {
		f := strings.Split(line, "\t")
		if name, _, _ := strings.Cut(f[0], " "); name != program {
			continue
		}
		if len(f) == 1 {
			if !slices.ContainsFunc(now, func(o Option) bool { return o.Command == f[0] }) {
				lost = append(lost, f[0]+": there is no such command")
			}
			continue
		}
		for name := range strings.SplitSeq(f[1], ",") {
			i := slices.IndexFunc(now, func(o Option) bool { return o.Command == f[0] && slices.Contains(o.Names, name) })
			if i < 0 {
				lost = append(lost, f[0]+" "+name+": there is no such flag")
				continue
			}
			o := now[i]
			if o.Value != (f[2] == "value") {
				lost = append(lost, fmt.Sprintf("%s %s was a %s", f[0], name, f[2]))
			}
			if off := !o.Value && o.Default == "" && f[3] == "false"; o.Default != f[3] && !off { // help need not say that a switch is off
				lost = append(lost, fmt.Sprintf("%s %s: default %s, was %s", f[0], name, o.Default, f[3]))
			}
			for env := range strings.SplitSeq(f[4], ",") {
				if env != "" && !slices.Contains(o.Env, env) {
					lost = append(lost, fmt.Sprintf("%s %s: %s does not give it any more", f[0], name, env))
				}
			}
		}
	}
	return lost
}
