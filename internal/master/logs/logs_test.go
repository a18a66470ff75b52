package logs

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
)

func TestFilesAreMergedByTime(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	must.Do(t, l.MkdirAll())
	start := time.Now().Add(-time.Hour).Truncate(time.Second)
	first := "time=" + start.Format(time.RFC3339) + " msg=first\n"
	second := "I" + start.Add(time.Minute).Format("0102 15:04:05.000000") + " second\n"
	third := `{"time":"` + start.Add(2*time.Minute).Format(time.RFC3339) + `","msg":"third"}` + "\n"
	for path, text := range map[string]string{
		l.UnitsFile():               "{}",
		l.LogFile("hactl-etcd"):     first + third,
		l.LogFile("kube-apiserver"): second + "\tcontinued\n",
	} {
		must.Do(t, os.WriteFile(path, []byte(text), 0o600))
	}
	later := "kube-apiserver | " + second + "kube-apiserver | \tcontinued\nhactl-etcd | " + third
	for _, k := range []struct {
		Options
		want string
	}{
		{Options{}, "hactl-etcd | " + first + later},
		{Options{Units: []string{"etcd", "apiserver"}, Since: start.Add(time.Second)}, later},
		{Options{Units: []string{"etcd"}, Lines: 1}, third},
	} {
		var b strings.Builder
		if err := Print(t.Context(), l, k.Options, &b, nil); err != nil || b.String() != k.want {
			t.Errorf("%+v: %v\n%s", k.Options, err, &b)
		}
	}
}

func TestKubernetesLinesOfLastYear(t *testing.T) {
	now := time.Date(2027, 1, 1, 0, 5, 0, 0, time.UTC)
	if got := timeOf("E1231 23:59:00.000000 1 x.go:1] late\n", now); !got.Equal(now.Add(-6 * time.Minute)) {
		t.Error(got)
	}
}

func TestJournalArguments(t *testing.T) {
	for want, o := range map[string]Options{
		"--unit=hactl-* --unit=kube-apiserver --unit=podmaster@* --unit=kubelet --lines=100":     {Lines: 100},
		"--unit=kube-scheduler --unit=podmaster@kube-scheduler --no-tail --since=@1000 --follow": {Units: []string{"scheduler"}, Since: time.Unix(1000, 0), Follow: true},
	} {
		if got := strings.Join(journalArgs(layout.Layout{}, o)[2:], " "); got != want {
			t.Errorf("got %s\nwant %s", got, want)
		}
	}
}

// A line is printed once it is complete, and a new file is read from the beginning.
func TestTailFollows(t *testing.T) {
	path := t.TempDir() + "/x.log"
	tails := []*tail{{path: path}}
	for _, step := range []struct{ content, want string }{
		{"", ""}, // no file yet
		{"a\nb", "a\n"},
		{"a\nbc\nd\n", "bc\nd\n"},
		{"n\n", "n\n"}, // rotated
	} {
		if step.content != "" {
			must.Do(t, os.WriteFile(path, []byte(step.content), 0o600))
		}
		var b strings.Builder
		if err := printNew(&b, tails, Options{}); err != nil || b.String() != step.want {
			t.Errorf("got %q, %v; want %q", &b, err, step.want)
		}
	}
}
