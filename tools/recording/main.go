// Command recording draws the README's picture of a terminal, docs/recording.svg, from transcript.txt. Given the
// output of make journey-full, it first takes a new transcript from that. Run it in the repository's root:
//
//	make journey-full | tee journey.log
//	go run ./tools/recording journey.log
package main

import (
	"errors"
	"fmt"
	"html"
	"os"
	"regexp"
	"strings"
)

const (
	transcriptFile = "tools/recording/transcript.txt"
	pictureFile    = "docs/recording.svg"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "recording:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) > 1 {
		return errors.New("usage: go run ./tools/recording [LOG]")
	}
	if len(args) == 1 {
		log, err := os.ReadFile(args[0])
		if err != nil {
			return err
		}
		text := transcript(string(log))
		if text == "" {
			return fmt.Errorf("%s has no recording: give it the output of make journey-full", args[0])
		}
		if err := os.WriteFile(transcriptFile, []byte(text), 0o644); err != nil {
			return err
		}
	}
	text, err := os.ReadFile(transcriptFile)
	if err != nil {
		return err
	}
	return os.WriteFile(pictureFile, []byte(picture(string(text))), 0o644)
}

var (
	// recorded matches the first line of what the journey logs for the picture: a command or a comment.
	recorded = regexp.MustCompile(`^(.*    )\w+\.go:\d+: recording: (.*)`)
	// shown matches the lines of output that the picture has room for. It leaves out plans, progress and most warnings.
	shown  = regexp.MustCompile(`  done: |^add-on \S+ is ready|^(prod is|etcd:|nodes:|MASTER|m\d +[\d.]+|warning +node) |Hello from `)
	commit = regexp.MustCompile(`-git\d+\.g\w+`) // in a version
)

// transcript returns the commands and their shortened output. go test indents the further lines of an entry by four more spaces.
func transcript(log string) string {
	var out strings.Builder
	indent := 0 // of the recorded entry that is being read
	for line := range strings.SplitSeq(log, "\n") {
		if m := recorded.FindStringSubmatch(line); m != nil {
			indent = len(m[1])
			fmt.Fprintln(&out, m[2])
		} else if indent == 0 || len(line) < indent || !strings.HasPrefix(line[indent:], "    ") {
			indent = 0
		} else if text := line[indent+4:]; shown.MatchString(text) {
			fmt.Fprintln(&out, commit.ReplaceAllString(text, "…"))
		}
	}
	return out.String()
}

const (
	columns    = 104
	width      = 820 // pixels, for that many columns
	lineHeight = 18
	margin     = 16
)

// picture has a background of its own, so it is readable on light and on dark pages.
func picture(transcript string) string {
	var lines strings.Builder
	y := margin
	for line := range strings.SplitSeq(strings.TrimSpace(transcript), "\n") {
		if y > margin && (strings.HasPrefix(line, "$ ") || strings.HasPrefix(line, "# ")) {
			y += lineHeight / 2
		}
		y += lineHeight
		if r := []rune(line); len(r) > columns {
			line = string(r[:columns-1]) + "…"
		}
		fmt.Fprintf(&lines, "<text x=\"%d\" y=\"%d\" fill=%q xml:space=\"preserve\">%s</text>\n", margin, y-5, colour(line), html.EscapeString(line))
	}
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" font-family="Menlo, Consolas, 'DejaVu Sans Mono', monospace" font-size="12.5">
<rect x="0.5" y="0.5" width="%d" height="%d" rx="6" fill="#161b22" stroke="#6e7681"/>
%s</svg>
`, width, y+margin, width-1, y+margin-1, lines.String())
}

func colour(line string) string {
	switch {
	case strings.HasPrefix(line, "$ "):
		return "#79c0ff"
	case strings.HasPrefix(line, "# "):
		return "#ffa657"
	}
	return "#e6edf3"
}
