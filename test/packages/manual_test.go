package packages

import (
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// manual holds the commands that the lab's tests run, as the pages have them.
type manual struct {
	installMaster, configure, bootstrap, useKubectl     string
	installWorker, workerToken, join, deploy            string
	save, verify, restore, afterRestore                 string
	file, apply, applyRestore, useKubeconfig            string
	configInit, firstApply, hello, applyGuestbook, open string
	makeUp, makeUpSource, useDev, dashboard             string
	makePackages, makeBuild, copyFiles                  string
	dnf, tar, kubeGet, kubeGetArchive, kubeLs           string
	remove, purge, leave, reset, resetLast, purgeAll    string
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

		makeUp:         command(t, "README.md", "^make up"),
		makeUpSource:   command(t, "README.md", "=source make up"),
		useDev:         block(t, "README.md", "hactl dev kill"),
		dashboard:      command(t, "README.md", "^hactl dashboard"),
		makePackages:   command(t, "README.md", "make packages"),
		useKubeconfig:  command(t, "README.md", "KUBECONFIG=.*prod"),
		configInit:     command(t, "README.md", "hactl config init"),
		firstApply:     command(t, "README.md", "hactl apply"),
		hello:          command(t, "README.md", "^curl "),
		applyGuestbook: block(t, "docs/applications.md", "--images"),
		open:           command(t, "docs/applications.md", "^curl "),
		makeBuild:      command(t, "docs/install.md", "^make build"),
		copyFiles:      block(t, "docs/install.md", "scp "),
		dnf:            command(t, "docs/install.md", "^dnf install"),
		tar:            command(t, "docs/install.md", "^tar "),
		kubeGet:        command(t, "docs/install.md", "^hactl kube get v"),
		kubeGetArchive: command(t, "docs/install.md", "^hactl kube get --from"),
		kubeLs:         command(t, "docs/install.md", "^hactl kube ls"),
		remove:         command(t, "docs/install.md", "^apt remove"),
		purge:          command(t, "docs/install.md", "^apt purge hactl$"),
		leave:          command(t, "docs/install.md", "^hactl leave"),
		reset:          command(t, "docs/install.md", "^hactl reset$"),
		resetLast:      command(t, "docs/install.md", "^hactl reset --wipe-voter"),
		purgeAll:       command(t, "docs/install.md", "^apt purge hactl.|^apt purge '"),
	}
}

var shellBlock = regexp.MustCompile("(?ms)^( *)```sh\n(.*?)^ *```$")

// block returns the first shell block of a page that contains text, without the indentation of
// the list that it is in.
func block(t *testing.T, page, text string) string {
	t.Helper()
	for _, m := range shellBlock.FindAllStringSubmatch(readFile(t, page), -1) {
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

func readFile(t *testing.T, name string) string {
	t.Helper()
	return string(must.Get(os.ReadFile(filepath.Join("..", "..", name)))(t))
}

// commandSpan matches code that begins with a program or an assignment, and has a further word.
var commandSpan = regexp.MustCompile(`^([A-Z_]+=\S+ )*(\./)?[a-z][a-z0-9/-]* `)

// commandsOf returns the lines of a page's shell blocks, and the commands in its sentences and tables.
func commandsOf(page string) (all []string) {
	for _, m := range shellBlock.FindAllStringSubmatch(page, -1) {
		all = append(all, commands(m[2])...)
	}
	for i, span := range strings.Split(regexp.MustCompile("(?s)```.*?```").ReplaceAllString(page, ""), "`") {
		if span = strings.Join(strings.Fields(span), " "); i%2 == 1 && commandSpan.MatchString(span) {
			all = append(all, span)
		}
	}
	return all
}

// command returns the first command of a page that matches a pattern.
func command(t *testing.T, page, pattern string) string {
	t.Helper()
	all := commandsOf(readFile(t, page))
	i := slices.IndexFunc(all, regexp.MustCompile(pattern).MatchString)
	if i < 0 {
		t.Fatalf("%s has no command that matches %q", page, pattern)
	}
	return all[i]
}

// This also tells an editor of the pages, without a lab, that a test no longer finds its command.
func TestEveryCommandIsRun(t *testing.T) {
	tests := must.Get(filepath.Glob("*_lab_test.go"))(t)
	source := ""
	for _, name := range tests {
		source += readFile(t, filepath.Join("test", "packages", name))
	}
	run := []string{"make test", "make journey-full", "make lab", "make vm"} // these run the tests
	for field, value := range reflect.ValueOf(readManual(t)).Fields() {
		if !regexp.MustCompile(`([mM]anual|Manual\(t\))\.` + field.Name + `\b`).MatchString(source) {
			t.Errorf("no test runs manual.%s", field.Name)
		}
		run = append(run, commands(value.String())...)
	}
	for _, page := range []string{"README.md", "docs/install.md"} {
		for _, line := range commandsOf(readFile(t, page)) {
			if !slices.Contains(run, line) {
				t.Errorf("%s has %q, which no test runs: add it to readManual, and run it", page, line)
			}
		}
	}
}

func TestCommandsOf(t *testing.T) {
	const page = "Run `A=b make x` or `hactl\nstatus`, with `name: prod` and `--from DIR` in `dist`.\n```sh\nls -l # all\n```\n```text\n`no command`\n```\n| a | `apt purge x` |\n"
	if got, want := commandsOf(page), []string{"ls -l", "A=b make x", "hactl status", "apt purge x"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// The README's reader may begin with make packages, and then types bin/hactl.
func TestMakePackagesBuildsHactl(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "make", "-n", "-C", "../..", "packages").CombinedOutput()
	if err != nil || !strings.Contains(string(out), "-o bin/ ./cmd/hactl") {
		t.Errorf("%v\n%s", err, out)
	}
}
