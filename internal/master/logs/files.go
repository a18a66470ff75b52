package logs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/config/layout"
)

// Files prints the log files below l, merged by time. Unless one unit is selected, each line begins
// with the name of its unit.
func Files(ctx context.Context, l layout.Layout, o Options, w io.Writer) error {
	tails, err := tailsOf(l, o.Units)
	if err != nil {
		return err
	}
	for range sleep.Rounds(ctx, 200*time.Millisecond) {
		if err := printNew(w, tails, o); err != nil || !o.Follow {
			return err
		}
		o.Lines = 0
	}
	return nil
}

func tailsOf(l layout.Layout, typed []string) ([]*tail, error) {
	entries, err := os.ReadDir(l.Logs())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var all, selected []string
	for _, e := range entries {
		if unit, ok := strings.CutSuffix(e.Name(), ".log"); ok {
			all = append(all, unit)
		}
	}
	for _, name := range typed {
		i := slices.IndexFunc(all, func(unit string) bool { return slices.Contains(unitsOf(name), unit) })
		if i < 0 {
			return nil, exitcode.Errorf(exitcode.Usage, "there is no log of %q, only of: %s", name, strings.Join(all, ", "))
		}
		selected = append(selected, all[i])
	}
	if len(typed) == 0 {
		selected = all
	}
	tails := make([]*tail, len(selected))
	for i, unit := range selected {
		tails[i] = &tail{path: l.LogFile(unit)}
		if len(typed) != 1 {
			tails[i].prefix = unit + " | "
		}
	}
	return tails, nil
}

// printNew prints the lines that were added to the files since the last call.
func printNew(w io.Writer, tails []*tail, o Options) error {
	var all []line
	for _, t := range tails {
		lines, err := t.read(time.Now())
		if err != nil {
			return err
		}
		lines = slices.DeleteFunc(lines, func(l line) bool { return l.at.Before(o.Since) })
		if o.Lines > 0 {
			lines = lines[max(0, len(lines)-o.Lines):]
		}
		all = append(all, lines...)
	}
	slices.SortStableFunc(all, func(a, b line) int { return a.at.Compare(b.at) })
	for _, l := range all {
		if _, err := fmt.Fprint(w, l.text); err != nil {
			return err
		}
	}
	return nil
}

type line struct {
	at   time.Time
	text string
}

// tail reads a growing file, which may be replaced by a new one.
type tail struct {
	path, prefix string
	offset       int64
	at           time.Time // the latest timestamp so far; also that of lines without one
}

// read returns the complete lines that were added since the last call.
func (t *tail) read(now time.Time) ([]line, error) {
	file, err := os.Open(t.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer file.Close()
	if fi, err := file.Stat(); err == nil && fi.Size() < t.offset {
		t.offset = 0 // the file was rotated
	}
	if _, err := file.Seek(t.offset, io.SeekStart); err != nil {
		return nil, err
	}
	data, err := io.ReadAll(file)
	var lines []line
	for text := range strings.Lines(string(data)) {
		if !strings.HasSuffix(text, "\n") {
			break
		}
		t.offset += int64(len(text))
		if at := timeOf(text, now); at.After(t.at) {
			t.at = at
		}
		lines = append(lines, line{t.at, t.prefix + text})
	}
	return lines, err
}

var (
	slogTime = regexp.MustCompile(`^(?:time=|\{"time":")([^ "]+)`)
	klogTime = regexp.MustCompile(`^[IWEF](\d{4} [\d:.]{15})`)
)

// timeOf returns the timestamp of a line by hactl or Kubernetes, or zero.
func timeOf(text string, now time.Time) time.Time {
	if m := slogTime.FindStringSubmatch(text); m != nil {
		at, _ := time.Parse(time.RFC3339Nano, m[1])
		return at
	}
	if m := klogTime.FindStringSubmatch(text); m != nil { // local time, without a year
		for _, year := range []int{now.Year(), now.Year() - 1} {
			at, err := time.ParseInLocation("2006 0102 15:04:05", fmt.Sprint(year, " ", m[1]), now.Location())
			if err == nil && at.Before(now.AddDate(0, 0, 1)) {
				return at
			}
		}
	}
	return time.Time{}
}
