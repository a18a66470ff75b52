package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestTheCommandsOfAllHintsExist(t *testing.T) {
	app, checked := testApp(), 0
	hints := regexp.MustCompile(`(?:WithHint\(|[hH]int:? :?=? ?|(hint\.anywhere\(|hint\.hactl\([\w.]+, ))"([^"]*)"`)
	commands := regexp.MustCompile(`(?:^|[;:] |then |run |or )hactl((?: [a-z-][a-z-]*| [A-Z]+| %s)+)`)
	prose := regexp.MustCompile(` (on|with|without|or|and|then|there) .*`)
	check := func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(path)
		for _, hint := range hints.FindAllStringSubmatch(string(source), -1) {
			if hint[1] != "" {
				hint[2] = "hactl " + hint[2]
			}
			for _, command := range commands.FindAllStringSubmatch(hint[2], -1) {
				words, _, _ := strings.Cut(prose.ReplaceAllString(command[1]+" ", ""), "%s")
				checked++
				if word := unknownWord(app, strings.Fields(words)); word != "" {
					t.Errorf("%s: %q: there is no %s", path, hint[2], word)
				}
			}
		}
		return err
	}
	for _, dir := range []string{".", "../../internal"} {
		must.Do(t, filepath.WalkDir(dir, check))
	}
	if checked < 200 {
		t.Errorf("only %d commands were found", checked)
	}
}
