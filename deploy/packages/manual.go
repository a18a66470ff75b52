package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// copyPages copies the manual, the pages and records to which it links, and the examples, from the repository at root.
// They keep their paths, so that links between them work.
func copyPages(root, dir string) error {
	names, err := exec.Command("git", "-C", root, "ls-files", "-z", "*.md", "*.png", "*.svg", "examples", "bench/records", "bench/*/results.jsonl").Output()
	if err != nil {
		return fmt.Errorf("list the pages with git: %w", err)
	}
	for name := range strings.SplitSeq(strings.TrimSuffix(string(names), "\x00"), "\x00") {
		data, err := os.ReadFile(filepath.Join(root, name))
		if err != nil {
			return err
		}
		if err := write(filepath.Join(dir, name), data); err != nil {
			return err
		}
	}
	return nil
}

// manual writes the manual pages from the texts of --help: one for podmaster, one for hactl, and
// one for each of its commands, with all subcommands.
func (b *build) manual(ctx context.Context, dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for program, words := range map[string][]string{"hactl": {}, "podmaster": {}} {
		top, err := b.help(ctx, program, words...)
		if err != nil {
			return err
		}
		if err := b.page(dir, program, top); err != nil {
			return err
		}
		for _, c := range top.commands() {
			all, err := b.helpBelow(ctx, program, c)
			if err != nil {
				return err
			}
			if err := b.page(dir, program+"-"+c, all...); err != nil {
				return err
			}
		}
	}
	return nil
}

// helpBelow returns the help of a command and of all its subcommands.
func (b *build) helpBelow(ctx context.Context, program string, words ...string) ([]help, error) {
	h, err := b.help(ctx, program, words...)
	if err != nil {
		return nil, err
	}
	all := []help{h}
	for _, c := range h.commands() {
		below, err := b.helpBelow(ctx, program, append(words[:len(words):len(words)], c)...)
		if err != nil {
			return nil, err
		}
		all = append(all, below...)
	}
	return all, nil
}

// help is the output of --help, by headings.
type help struct {
	name     string
	headings []string
	lines    map[string][]string // without their common indentation
}

func (b *build) help(ctx context.Context, program string, words ...string) (help, error) {
	args := append(append([]string{b.program(program)}, words...), "--help")
	// Defaults in the user's home folder are shown for any user.
	text, err := b.output(ctx, []string{"HOME=~", "XDG_STATE_HOME=", "XDG_DATA_HOME="}, args...)
	if err != nil {
		return help{}, err
	}
	h := parseHelp(text)
	h.name = strings.Join(append([]string{program}, words...), " ")
	return h, nil
}

var heading = regexp.MustCompile(`^([A-Z][A-Z ]+):$`)

func parseHelp(text string) help {
	h := help{lines: map[string][]string{}}
	now := ""
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, " \n")
		if m := heading.FindStringSubmatch(line); m != nil {
			now = strings.TrimPrefix(m[1], "GLOBAL ")
			h.headings = append(h.headings, now)
			continue
		}
		h.lines[now] = append(h.lines[now], strings.TrimPrefix(line, "   "))
	}
	return h
}

// entry matches a flag or a command with its description.
var entry = regexp.MustCompile(`^(\S.*?)  +(\S.*)$`)

// commands returns the names of the subcommands.
func (h help) commands() (names []string) {
	for _, line := range h.lines["COMMANDS"] {
		if m := entry.FindStringSubmatch(line); m != nil {
			if name, _, _ := strings.Cut(m[1], ","); name != "help" {
				names = append(names, name)
			}
		}
	}
	return names
}

// page writes a manual page about several commands. It has the name of the first one.
func (b *build) page(dir, name string, all ...help) error {
	var text bytes.Buffer
	fmt.Fprintf(&text, ".TH %s 8 %s \"hactl %s\" hactl\n", strings.ToUpper(escape(name)), b.time.Format("2006-01-02"), escape(b.version))
	for i, h := range all {
		roff(&text, name, h, i == 0)
	}
	var zipped bytes.Buffer
	w, err := gzip.NewWriterLevel(&zipped, gzip.BestCompression)
	if err != nil {
		return err
	}
	if _, err := w.Write(text.Bytes()); err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, name+".8.gz"), zipped.Bytes(), 0o644)
}

// roff writes h: the page's own command (own) with the usual headings, any other one as a chapter.
func roff(text *bytes.Buffer, page string, h help, own bool) {
	if !own {
		fmt.Fprintf(text, ".SH %s\n", escape(h.name))
	}
	for _, heading := range h.headings {
		lines := h.lines[heading]
		switch {
		case heading == "VERSION":
			continue
		case heading == "NAME":
			_, usage, _ := strings.Cut(strings.Join(lines, " "), " - ")
			if own {
				fmt.Fprintf(text, ".SH NAME\n%s \\- %s\n", escape(page), escape(strings.TrimSpace(usage)))
			} else {
				fmt.Fprintf(text, "%s\n", escape(strings.TrimSpace(usage)))
			}
			continue
		case own && heading == "USAGE":
			text.WriteString(".SH SYNOPSIS\n")
		case own:
			fmt.Fprintf(text, ".SH %s\n", heading)
		default:
			text.WriteString(".PP\n")
		}
		body(text, heading, lines)
	}
}

// body writes the lines below a heading: lists of flags and commands with their descriptions,
// indented lines and usage lines unchanged, and all others as paragraphs.
func body(text *bytes.Buffer, heading string, lines []string) {
	asIs := false
	literally := func(yes bool) {
		if yes != asIs {
			text.WriteString(map[bool]string{true: ".PP\n.nf\n", false: ".fi\n.PP\n"}[yes])
		}
		asIs = yes
	}
	for _, line := range lines {
		m := entry.FindStringSubmatch(line)
		switch {
		case strings.TrimSpace(line) == "":
			if !asIs && text.Len() > 0 {
				text.WriteString(".PP\n")
			}
		case (heading == "OPTIONS" || heading == "COMMANDS") && m != nil:
			fmt.Fprintf(text, ".TP\n\\fB%s\\fR\n%s\n", escape(m[1]), escape(m[2]))
		case heading == "COMMANDS" && strings.HasSuffix(line, ":"): // a group
			fmt.Fprintf(text, ".SS %s\n", escape(strings.Trim(line, " :")))
		case heading == "USAGE" || strings.HasPrefix(line, " "):
			literally(true)
			fmt.Fprintf(text, "%s\n", escape(line))
		default:
			literally(false)
			fmt.Fprintf(text, "%s\n", escape(line))
		}
	}
	literally(false)
}

// escape escapes characters that have a meaning in roff.
func escape(s string) string {
	s = strings.NewReplacer(`\`, `\e`, "-", `\-`).Replace(s)
	if strings.HasPrefix(s, ".") || strings.HasPrefix(s, "'") {
		s = `\&` + s
	}
	return s
}
