package packages

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// manual holds the shell blocks that TestJourney runs, as the pages have them.
type manual struct {
	installMaster, configure, bootstrap, useKubectl string
	installWorker, workerToken, join, deploy        string
	save, verify, restore, afterRestore             string
	file, apply, applyRestore                       string
}

func readManual(t *testing.T) manual {
	t.Helper()
	return manual{
		file:          block(t, "docs/apply.md", "cat > cluster.yaml"),
		apply:         block(t, "docs/apply.md", "hactl apply"),
		applyRestore:  block(t, "docs/disaster.md", "hactl apply"),
		installMaster: block(t, "docs/install.md", "hactl-kube_*.deb"),
		configure:     block(t, "docs/install.md", "hactl config validate"),
		bootstrap:     block(t, "docs/install.md", "hactl bootstrap"),
		useKubectl:    block(t, "docs/install.md", "KUBECONFIG="),
		installWorker: block(t, "docs/install.md", "./hactl_*.deb\n"),
		workerToken:   block(t, "docs/install.md", "hactl token create --worker"),
		join:          block(t, "docs/install.md", "hactl join --worker TOKEN"),
		deploy:        block(t, "docs/install.md", "deployment web --image=nginx"),
		save:          block(t, "docs/backup.md", "hactl backup save"),
		verify:        block(t, "docs/backup.md", "hactl backup verify"),
		restore:       block(t, "docs/disaster.md", "hactl restore --yes"),
		afterRestore:  block(t, "docs/disaster.md", "hactl token rotate"),
	}
}

var shellBlock = regexp.MustCompile("(?ms)^( *)```sh\n(.*?)^ *```$")

// block returns the first shell block of a page that contains text, without the indentation of
// the list that it is in.
func block(t *testing.T, page, text string) string {
	t.Helper()
	all, err := os.ReadFile(filepath.Join("..", "..", page))
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range shellBlock.FindAllStringSubmatch(string(all), -1) {
		if strings.Contains(m[2], text) {
			return strings.ReplaceAll("\n"+m[2], "\n"+m[1], "\n")[1:]
		}
	}
	t.Fatalf("%s has no shell block with %q", page, text)
	return ""
}

// commands returns the lines of a block, without comments.
func commands(block string) (lines []string) {
	for line := range strings.Lines(block) {
		line, _, _ = strings.Cut(line, " #")
		lines = append(lines, strings.TrimSpace(line))
	}
	return lines
}

// This also tells an editor of the pages, without a lab, that the journey no longer finds a block.
func TestTheJourneyRunsTheREADME(t *testing.T) {
	m := readManual(t)
	run := commands(m.apply + m.deploy + m.applyRestore)
	shown := block(t, "README.md", "hactl apply") + block(t, "README.md", "--image=nginx") + block(t, "README.md", "--restore")
	for _, line := range commands(shown) {
		if !slices.Contains(run, line) {
			t.Errorf("README.md has %q, which is not among the commands that the journey runs", line)
		}
	}
}
