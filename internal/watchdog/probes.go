package watchdog

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"maps"
	"net/http"
	neturl "net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/health"
)

// HTTP returns a probe that expects status 200 from url, such as
// https://10.0.0.1:6444/livez?exclude=etcd. The client's transport should sometimes open a new
// connection, so that the probe also checks whether the process accepts.
func HTTP(client *http.Client, url string) health.Check {
	return func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return fmt.Errorf("probe %s: %w", url, err)
		}
		resp, err := client.Do(req)
		if err != nil {
			return fmt.Errorf("probe: %w", err)
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(io.LimitReader(resp.Body, 4096))
		if err != nil {
			return fmt.Errorf("probe %s: %w", url, err)
		}
		switch {
		case resp.StatusCode == http.StatusOK:
			return nil
		case starting(string(body)):
			return &Working{At: "starting: " + failedLines(string(body))}
		}
		return fmt.Errorf("probe %s: %s: %s", url, resp.Status, failedLines(string(body)))
	}
}

// starting reports whether only post-start hooks fail in an API server's health answer. One of them waits for
// the caches, which takes the longer the larger the cluster is, and a restart would make it start over.
func starting(body string) bool {
	hooks := strings.Count(body, "[-]poststarthook/")
	return hooks > 0 && hooks == strings.Count(body, "[-]")
}

// failedLines returns the failed checks in a verbose health answer, or else its first line.
func failedLines(body string) string {
	var failed []string
	for line := range strings.Lines(body) {
		if strings.HasPrefix(line, "[-]") {
			failed = append(failed, strings.TrimSpace(line))
		}
	}
	if failed == nil {
		first, _, _ := strings.Cut(body, "\n")
		return first
	}
	return strings.Join(failed, ", ")
}

// Goroutines returns a function that reads the number of goroutines from a process's metrics at
// url.
func Goroutines(client *http.Client, url string) func(ctx context.Context) (int, error) {
	const name = "go_goroutines"
	return func(ctx context.Context) (int, error) {
		got, err := Gauges(ctx, client, url, name)
		if err != nil {
			return 0, fmt.Errorf("count goroutines: %w", err)
		}
		n, ok := got[name]
		if !ok || n < 0 || n > 1<<40 {
			return 0, fmt.Errorf("count goroutines: %s has no goroutine count", url)
		}
		return int(n), nil
	}
}

// Work returns a function for OrWorking that reads from a process's metrics at url what it is
// doing. The process has a gauge for each kind of work, which is not zero meanwhile. signs has
// the names of the gauges, with a description of each.
func Work(client *http.Client, url string, signs map[string]string) func(ctx context.Context) (string, error) {
	names := slices.Sorted(maps.Keys(signs))
	return func(ctx context.Context) (string, error) {
		got, err := Gauges(ctx, client, url, names...)
		if err != nil {
			return "", fmt.Errorf("ask whether it is busy: %w", err)
		}
		for _, name := range names {
			if got[name] > 0 {
				return signs[name], nil
			}
		}
		return "", nil
	}
}

// Gauges returns the values of the metrics at url with these names and without labels.
func Gauges(ctx context.Context, client *http.Client, url string, names ...string) (map[string]float64, error) {
	families := neturl.Values{} // a server that does not know this parameter returns all metrics
	for _, name := range names {
		families.Add("name[]", strings.TrimSuffix(strings.TrimSuffix(name, "_sum"), "_count"))
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"?"+families.Encode(), nil)
	if err != nil {
		return nil, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", url, resp.Status)
	}
	got := map[string]float64{}
	sc := bufio.NewScanner(io.LimitReader(resp.Body, 64<<20))
	for len(got) < len(names) && sc.Scan() {
		name, value, _ := strings.Cut(sc.Text(), " ")
		if !slices.Contains(names, name) {
			continue
		}
		if got[name], err = strconv.ParseFloat(strings.TrimSpace(value), 64); err != nil {
			return nil, fmt.Errorf("%s says %q", url, sc.Text())
		}
	}
	_, _ = io.CopyN(io.Discard, resp.Body, 4096) // a connection is reused only if all of the answer was read
	return got, sc.Err()
}

// Handshake returns a probe that makes a TLS handshake with address.
func Handshake(conf *tls.Config, address string) health.Check {
	// Nothing is sent, so the key exchange need not resist quantum computers, which costs both sides much.
	conf = cmp.Or(conf.Clone(), &tls.Config{MinVersion: tls.VersionTLS12})
	conf.CurvePreferences = []tls.CurveID{tls.X25519, tls.CurveP256, tls.CurveP384, tls.CurveP521}
	return func(ctx context.Context) error {
		d := tls.Dialer{Config: conf}
		conn, err := d.DialContext(ctx, "tcp", address)
		if err != nil {
			return fmt.Errorf("probe: %w", err)
		}
		return conn.Close()
	}
}

// stoppedProcess returns Stopped if pid was stopped by a signal (state T), Frozen if its
// control group is frozen, which its state does not show, or else "". A process in a debugger
// (state t) is neither, because somebody is looking at it.
func stoppedProcess(pid int) Reason {
	dir := filepath.Join("/proc", strconv.Itoa(pid))
	stat, err := os.ReadFile(filepath.Join(dir, "stat"))
	if err != nil {
		return ""
	}
	// The format is PID (NAME) STATE …, and the name may contain anything.
	if rest := stat[bytes.LastIndexByte(stat, ')')+1:]; bytes.HasPrefix(rest, []byte(" T ")) {
		return Stopped
	}
	groups, err := os.ReadFile(filepath.Join(dir, "cgroup"))
	if err != nil {
		return ""
	}
	for line := range strings.Lines(string(groups)) {
		if path, unified := strings.CutPrefix(line, "0::"); unified && groupFrozen(strings.TrimSuffix(path, "\n")) {
			return Frozen
		}
	}
	return ""
}

// cgroup2 are the paths at which the unified hierarchy may be mounted.
var cgroup2 = [...]string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"}

// groupFrozen reports whether the control group at path, or one above it, is frozen.
func groupFrozen(path string) bool {
	for _, mount := range cgroup2 {
		b, err := os.ReadFile(filepath.Join(mount, path, "cgroup.events"))
		if err == nil {
			return strings.Contains("\n"+string(b), "\nfrozen 1\n")
		}
	}
	return false
}

// Working is the error of a probe if the process does not answer because of its work, and says
// so.
type Working struct{ At string } // "defragmenting its database"

func (w *Working) Error() string { return "no response while it is busy: " + w.At }

// OrWorking returns a probe for a process whose own work may block its answers. If there is no
// answer after a quarter of the time, it calls work, which returns what the process is doing.
// If that is not empty, the probe ends with a *Working.
func OrWorking(probe health.Check, work func(ctx context.Context) (string, error)) health.Check {
	return func(ctx context.Context) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		answer := make(chan error, 1)
		go func() { answer <- probe(ctx) }()
		patience := time.Second
		if until, ok := ctx.Deadline(); ok {
			patience = time.Until(until) / 4
		}
		select {
		case err := <-answer:
			return err
		case <-time.After(patience):
		}
		if at, err := work(ctx); err == nil && at != "" {
			return &Working{At: at}
		}
		return <-answer
	}
}
