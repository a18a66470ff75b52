package support

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/version"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/units"
)

const (
	// Path is the agent's API path for its master's part.
	Path = "/v1/support"
	// logLines and logBytes limit each log to its end.
	logLines = 20000
	logBytes = 4 << 20
	// logTimeout is how long journalctl may take for one log.
	logTimeout = 45 * time.Second
	// PartTimeout is how long an agent may take to send its part.
	PartTimeout = 30 * time.Minute
)

// File is a file of the archive.
type File struct {
	Name string // with its directory: m1/log/hactl-etcd.log
	What string // its description in CONTENTS.txt
	Text []byte
}

// Host is a master whose part is collected.
type Host struct {
	Cluster *config.Cluster
	Name    string
	Layout  layout.Layout
	Units   []units.Unit // according to its configuration
}

// Part writes, as a tar, what only this machine can provide: its configuration, its components'
// command lines, its metrics of the last week, the machine's state, and the ends of the logs.
func (h Host) Part(ctx context.Context, w io.Writer) error {
	clean := NewScrubber(h.Layout, h.Cluster)
	out := tar.NewWriter(w)
	add := func(name string, text []byte, err error) error {
		if err != nil {
			text = append(text, unreadable(err)...)
		}
		err = addFile(out, h.Name+"/"+name, clean.Clean(text))
		if f, buffers := w.(http.Flusher); buffers { // the client must see that it goes on
			f.Flush()
		}
		return err
	}
	conf, err := config.Marshal(h.Cluster)
	errs := []error{add("cluster.yaml", conf, err)}
	var flags []byte
	for _, u := range h.Units {
		flags = fmt.Appendf(flags, "%s\n    %s\n", u.Name, strings.Join(u.Exec, "\n    "))
	}
	errs = append(errs, add("flags.txt", flags, nil), add("hactl.txt", []byte(version.String()+"\n"), nil))
	trends, err := os.ReadFile(h.Layout.TrendsFile())
	errs = append(errs, add("trends.json", trends, err))
	for _, file := range []string{"/etc/os-release", "/proc/version", "/proc/uptime", "/proc/loadavg", "/proc/meminfo", "/proc/mounts",
		"/proc/pressure/cpu", "/proc/pressure/io", "/proc/pressure/memory"} {
		text, err := os.ReadFile(file)
		errs = append(errs, add("host"+file, text, err))
	}
	for _, u := range h.Units {
		text, err := h.log(ctx, u.Name)
		errs = append(errs, add("log/"+u.Name+".log", text, err))
	}
	return errors.Join(append(errs, out.Close())...)
}

// unreadable ends a file that is not whole.
func unreadable(err error) string { return "\ncould not be read: " + err.Error() + "\n" }

func addFile(out *tar.Writer, name string, text []byte) error {
	if err := out.WriteHeader(&tar.Header{Name: name, Size: int64(len(text)), Mode: 0o600, ModTime: time.Now().Truncate(time.Second)}); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	_, err := out.Write(text)
	return err
}

// log returns the end of a unit's log: from its file if hactl's own supervisor runs it, else from
// the journal.
func (h Host) log(ctx context.Context, unit string) ([]byte, error) {
	if _, err := os.Stat(h.Layout.UnitsFile()); err != nil {
		ctx, cancel := context.WithTimeout(ctx, logTimeout)
		defer cancel()
		text, err := exec.CommandContext(ctx, "journalctl", "--unit="+unit, "--lines="+strconv.Itoa(logLines),
			"--no-pager", "--quiet", "--output=short-iso-precise").Output()
		if err != nil && ctx.Err() != nil {
			err = ErrSlow
		}
		return lastLines(text), err
	}
	f, err := os.Open(filepath.Clean(h.Layout.LogFile(unit)))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if size, err := f.Seek(0, io.SeekEnd); err == nil {
		_, err = f.Seek(max(0, size-logBytes-1), io.SeekStart)
		if err != nil {
			return nil, err
		}
	}
	text, err := io.ReadAll(f)
	return lastLines(text), err
}

// lastLines returns the whole lines in the last logBytes: the rest of a line may be a secret without
// the name by which it is recognised.
func lastLines(text []byte) []byte {
	if len(text) > logBytes {
		_, text, _ = bytes.Cut(text[len(text)-logBytes-1:], []byte("\n"))
	}
	return text
}

// ReadPart returns the files of a master's part, and an error if it is not whole.
func ReadPart(r io.Reader) ([]File, error) {
	var files []File
	for in := tar.NewReader(r); ; {
		head, err := in.Next()
		if errors.Is(err, io.EOF) {
			return files, checkWhole(files)
		}
		if err != nil {
			return files, err
		}
		text, err := io.ReadAll(io.LimitReader(in, 4*logBytes))
		if err != nil {
			return files, fmt.Errorf("%s: %w", head.Name, err)
		}
		files = append(files, File{Name: head.Name, Text: text})
	}
}
