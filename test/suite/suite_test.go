package main

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

// Each test notes in the file "ran" that it ran. Some fail while the file "broken" exists.
const sample = `//go:build long

package a

import ("os"; "testing"; "time")

func broken(t *testing.T) bool {
	f, _ := os.OpenFile("../ran", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	f.WriteString(t.Name() + " ")
	f.Close()
	_, err := os.Stat("../broken")
	return err == nil
}

func TestGood(t *testing.T)   { broken(t) }
func TestFails(t *testing.T)  { if broken(t) { t.Error("the reason") } }
func TestSkips(t *testing.T)  { if broken(t) { t.Run("part", func(t *testing.T) { t.SkipNow() }) } }
func TestPanics(t *testing.T) { if broken(t) { go panic("gone"); time.Sleep(time.Hour) } }
func TestLast(t *testing.T)   { broken(t) }
`

const leaking = `//go:build long

package b

import ("os"; "testing")

func TestMain(m *testing.M) {
	m.Run()
	if _, err := os.Stat("../broken"); err == nil { os.Exit(1) }
}

func TestLeaks(t *testing.T) {}
`

func module(t *testing.T) (dir string, tests []test) {
	t.Helper()
	dir = t.TempDir()
	for name, text := range map[string]string{
		"go.mod": "module sample\n\ngo 1.26\n", "broken": "", "a/long_test.go": sample, "b/long_test.go": leaking,
		"a/short_test.go": "package a\n\nimport \"testing\"\n\nfunc TestShort(t *testing.T) { t.Fail() }\n",
	} {
		write(t, filepath.Join(dir, name), text)
	}
	tests = must.Get(find(t.Context(), dir, "long", "", []string{"./..."}))(t)
	return dir, tests
}

func write(t *testing.T, path, text string) {
	t.Helper()
	must.Do(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must.Do(t, os.WriteFile(path, []byte(text), 0o644))
}

// printed is a suite's output. It calls stop when a test has passed.
type printed struct {
	strings.Builder
	stop func()
}

func (p *printed) Write(b []byte) (int, error) {
	if p.stop != nil && strings.HasPrefix(string(b), "passed") {
		p.stop()
	}
	return p.Builder.Write(b)
}

func (p *printed) has(t *testing.T, rows ...string) {
	t.Helper()
	for _, row := range rows {
		if !regexp.MustCompile(row).MatchString(p.String()) {
			t.Errorf("no %q in:\n%s", row, p)
		}
	}
}

func TestASecondRunRepeatsOnlyWhatHasNotPassed(t *testing.T) {
	dir, tests := module(t)
	out := &printed{}
	s := &suite{module: dir, tag: "long", record: record{dir: t.TempDir()}, out: out}
	if s.run(t.Context(), tests) == nil {
		t.Error("no error although tests failed")
	}
	out.has(t, `TestGood +\w+ +passed`, `TestFails +\w+ +FAILED`, `TestSkips +\w+ +FAILED`, `TestPanics +\w+ +FAILED`,
		`TestLast +\w+ +passed`, `TestLeaks +\w+ +FAILED`, "2 passed, 4 failed, 0 not run")
	if log, _ := os.ReadFile(s.record.file(test{"sample/a", "TestFails"}, ".log")); !strings.Contains(string(log), "the reason") {
		t.Errorf("the log of the test that failed: %s", log)
	}

	os.Remove(filepath.Join(dir, "broken"))
	os.Remove(filepath.Join(dir, "ran"))
	if err := s.run(t.Context(), tests); err != nil {
		t.Error(err)
	}
	out.has(t, "6 passed, 0 failed, 0 not run")
	if ran, _ := os.ReadFile(filepath.Join(dir, "ran")); string(ran) != "TestFails TestSkips TestPanics " {
		t.Errorf("the second run ran %s", ran)
	}
}

func TestAnInterruptedRunKeepsWhatPassed(t *testing.T) {
	dir, tests := module(t)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	out := &printed{stop: stop}
	s := &suite{module: dir, tag: "long", record: record{dir: t.TempDir()}, out: out}
	if s.run(ctx, tests) == nil {
		t.Error("no error although it was interrupted")
	}
	out.has(t, `TestGood +\w+ +passed`, `TestLeaks +\w+ +not run`)
}

func TestDueTestsAreListedWithTheirLastTimes(t *testing.T) {
	tests := []test{{"a", "TestSame"}, {"a", "TestChanged"}, {"a", "TestNew"}}
	out := &printed{}
	s := &suite{record: record{dir: t.TempDir()}, out: out}
	for _, test := range tests[:2] {
		must.Get(s.record.log(test))(t).Close()
		must.Do(t, s.record.pass(test, time.Minute))
	}
	s.record.keys = map[test]string{tests[1]: "other"}
	must.Do(t, s.listDue(tests))
	out.has(t, `^due +a +TestChanged +last took 1m0s\ndue +a +TestNew +no time yet\n2 of 3 tests are due; 1 of them have run before, in 1m0s`)
}

func TestTheBaseTagsTestsAreLeftOut(t *testing.T) {
	dir, _ := module(t)
	write(t, filepath.Join(dir, "a/longer_test.go"), "//go:build long && longer\n\npackage a\n\nfunc TestLonger() {}\n")
	if got, err := find(t.Context(), dir, "long,longer", "long", []string{"./..."}); err != nil || len(got) != 1 || got[0].name != "TestLonger" {
		t.Errorf("found %v, %v", got, err)
	}
}
