package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/test/must"
)

func TestHelpListsEveryCommandInAGroup(t *testing.T) {
	help := must.Get(asTyped(t.Context(), "--help"))(t)
	var titles []string
	for _, m := range regexp.MustCompile(`(?m)^  ([A-Z][a-z ]*[a-z]).*:$`).FindAllStringSubmatch(help, -1) {
		titles = append(titles, m[1])
	}
	if want := []string{"Set up and change", "Observe", "Maintain", "Test", "Repair and tune", "By hand on each machine", "Run by systemd"}; !slices.Equal(titles, want) {
		t.Errorf("groups %q, want %q", titles, want)
	}
	for _, c := range testApp().VisibleCommands() {
		if n := strings.Count(help, "\n   "+c.Name+"  "); n != 1 {
			t.Errorf("%s is listed %d times", c.Name, n)
		}
	}
}

func TestApplyShowsEverydayFlagsFirst(t *testing.T) {
	help, err := asTyped(t.Context(), "apply", "--help")
	if err != nil || !regexp.MustCompile(`(?s)Every day:.*--dry-run.*To restore:.*--identity.*Rarely needed:.*--allow-even`).MatchString(help) {
		t.Errorf("%v\n%s", err, help)
	}
	for _, f := range find(testApp().Commands, "apply").VisibleFlags() {
		if n := len(regexp.MustCompile(`\n   --`+f.Names()[0]+`[ ,]`).FindAllString(help, -1)); n != 1 {
			t.Errorf("--%s is listed %d times", f.Names()[0], n)
		}
	}
}

func TestForceHasANameForEachMeaning(t *testing.T) {
	for _, c := range []struct {
		variable, flag string
		wipes          bool
	}{
		{flag: "--wipe-voter", wipes: true},
		{flag: "--force", wipes: true},
		{variable: "HACTL_WIPE_VOTER", wipes: true},
		{variable: "HACTL_FORCE", wipes: true},
		{variable: "HACTL_SKIP_WAIT"},
		{variable: "HACTL_ACCEPT_OUTAGE"},
	} {
		t.Run(c.variable+c.flag, func(t *testing.T) {
			if c.variable != "" {
				t.Setenv(c.variable, "true")
			}
			var said strings.Builder
			e, wipes := &env{stderr: &said}, false
			app := cli.App{Flags: resetCommand(e).Flags, Action: func(c *cli.Context) error {
				wipes = overrides(c, e, "force")
				return nil
			}}
			if err := app.Run(strings.Fields("reset " + c.flag)); err != nil || wipes != c.wipes {
				t.Errorf("wipes a voter: %v, %v", wipes, err)
			}
			if warned := strings.HasPrefix(said.String(), "warning: "+c.variable); warned != (c.wipes && c.variable != "") {
				t.Errorf("it said %q", &said)
			}
		})
	}
}

func TestBothSpellingsWork(t *testing.T) {
	walk("", testApp().Commands, func(path string, c *cli.Command) {
		if c.HasName("ls") != c.HasName("list") || c.HasName("rm") != c.HasName("remove") {
			t.Errorf("%s is only called %q", path, c.Names())
		}
	})
	if out, err := asTyped(t.Context(), "drill", "ls"); err != nil || !strings.Contains(out, "kill-etcd-leader") {
		t.Errorf("drill ls: %v\n%s", err, out)
	}
}

func TestListsNameCommandsThatExist(t *testing.T) {
	var paths []string
	walk("", testApp().Commands, func(path string, _ *cli.Command) { paths = append(paths, path) })
	for _, path := range slices.Concat(forThisMachine, superseded, onlyOnLinux) {
		if !slices.Contains(paths, path) {
			t.Errorf("there is no command %q", path)
		}
	}
}

func TestChangingCommandsTakeYesAndDryRun(t *testing.T) {
	walk("", testApp().Commands, func(path string, c *cli.Command) {
		if !slices.Contains(changing, path) && !hasFlag(c, "dry-run") {
			return
		}
		for _, flag := range []string{"dry-run", "yes", "y"} {
			if !hasFlag(c, flag) {
				t.Errorf("%s lacks the flag %s", path, flag)
			}
		}
	})
}

var (
	privateWords = regexp.MustCompile(`(?i)\b(folders?|rehears\w*|front door|programs?|in order[.,;:]|(stop|stops|shut down) in order|for good|by itself|verdict|processors?|data are|beside)(\W|$)`)
	// Released names stay: JSON fields are quoted.
	quoted = regexp.MustCompile(`"\w+"`)
)

func TestHelpUsesStandardWords(t *testing.T) {
	app := testApp()
	check := func(path string, texts ...string) {
		for _, text := range texts {
			if word := privateWords.FindString(quoted.ReplaceAllString(text, "")); word != "" {
				t.Errorf("hactl %s: %q in %q", path, word, text)
			}
		}
	}
	check("", app.Usage, app.Description)
	walk("", app.Commands, func(path string, c *cli.Command) {
		check(path, c.Usage, c.ArgsUsage, c.Description)
		for _, f := range c.Flags {
			check(path, f.String())
		}
	})
}
