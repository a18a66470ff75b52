//go:build lab

package lease

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

// The wall clock of podmaster and its guard jumps every 700 ms, by an hour and by ten years,
// forwards and backwards. A test must not set the machine's clock, so the program is built with a
// time.Now that jumps. Setting a clock does not affect what the program reads from the kernel:
// CLOCK_BOOTTIME and CLOCK_MONOTONIC. Those differ by days among the hosts, so the test also shows that
// clocks of two hosts are never compared.
func TestClocks(t *testing.T) {
	w := newWorld(t, jumping(t))
	for i, h := range w.hosts {
		h.offset = time.Duration(i) * 1_000_000 * time.Second
		ahead := fmt.Sprint(int64(h.offset.Seconds()))
		w.lock.follow(h.name, h.history, h.offset)
		h.wrap = []string{"unshare", "--time", "--boottime", ahead, "--monotonic", ahead, "--"}
		h.start(plain)
	}
	w.holder()
	w.allThere()
	w.forget()
	w.wait(3 * ttl)
	if terms := w.terms(); len(terms) != 1 {
		t.Errorf("%d terms while nothing happened but the clock: %+v", len(terms), terms)
	}
	table := newTable(t)
	// These are the faults for which clocks matter.
	names := []string{"kill podmaster", "freeze podmaster", "cut podmaster from etcd", "kill the etcd leader", "kill the etcd leader and podmaster", "clean stop"}
	for _, f := range named(t, names) {
		w.repeat(f.name, table.row("wrong clocks: "+f.name), func(r *row) { w.suffer(f, r) })
	}
}

// jumping builds podmaster with a wall clock that jumps.
func jumping(t *testing.T) string {
	t.Helper()
	out := must.Get(exec.Command("go", "env", "GOROOT").Output())(t)
	original := filepath.Join(strings.TrimSpace(string(out)), "src/time/time.go")
	source := must.Get(os.ReadFile(original))(t)
	const call = "sec, nsec, mono := runtimeNow()\n"
	before, after, found := strings.Cut(string(source), "func Now() Time {\n\t"+call)
	if !found {
		t.Fatalf("%s has another Now", original)
	}
	jumps := before + `func jump(mono int64) int64 {
	return [...]int64{0, 3600, -3600, 10 * 365 * 86400, -10 * 365 * 86400}[mono/700e6%5]
}

func Now() Time {
	` + call + "\tsec += jump(mono)\n" + after
	dir := t.TempDir()
	file, overlay := filepath.Join(dir, "time.go"), filepath.Join(dir, "overlay.json")
	replace := must.Get(json.Marshal(map[string]map[string]string{"Replace": {original: file}}))(t)
	for name, data := range map[string][]byte{file: []byte(jumps), overlay: replace} {
		must.Do(t, os.WriteFile(name, data, 0o600))
	}
	return podmasterOfToday(t, "-overlay", overlay)
}
