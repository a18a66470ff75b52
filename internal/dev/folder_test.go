package dev

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/test/must"
)

func testDirectory(t *testing.T) *Directory {
	t.Helper()
	f := &Directory{Dir: t.TempDir(), Info: Info{Format: format, Masters: 3, Network: "127.0.1.0", FrontDoor: "127.0.0.1:6443"}}
	must.Do(t, f.save())
	return f
}

func TestOpen(t *testing.T) {
	f := testDirectory(t)
	got := must.Get(Open(f.Dir))(t)
	if got.Info != f.Info {
		t.Errorf("got %+v, want %+v", got.Info, f.Info)
	}
	if a := got.Address(2); a != "127.0.1.3" {
		t.Errorf("third master at %s", a)
	}
	if hosts := strings.Join(got.Hosts(), " "); hosts != "m1 m2 m3 front-door" {
		t.Errorf("hosts %s", hosts)
	}
}

func TestOpenRefuses(t *testing.T) {
	cases := []struct {
		name, content, wantErr string
		code                   int
	}{
		{"nothing", "", "no dev cluster in", exitcode.Failed},
		{"damaged", "{", "is damaged", exitcode.Failed},
		{"another version", `{"format": 99}`, "another version", exitcode.Refused},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			if c.content != "" {
				must.WriteFile(t, filepath.Join(dir, "dev.json"), c.content)
			}
			_, err := Open(dir)
			if exitcode.Of(err) != c.code || !strings.Contains(err.Error(), c.wantErr) || exitcode.HintOf(err) == "" {
				t.Errorf("err = %v, want %q, code %d and a hint", err, c.wantErr, c.code)
			}
		})
	}
}

func TestSecondLockNamesTheFirst(t *testing.T) {
	dir := t.TempDir()
	unlock := must.Get(lock(dir))(t)
	if _, err := lock(dir); !errors.Is(err, ErrLocked) {
		t.Errorf("second lock: %v, want ErrLocked", err)
	}
	unlock()
	again, err := lock(dir)
	if err != nil {
		t.Fatalf("after release: %v", err)
	}
	again()
}

// An interrupted up still stops what it started when the user types down.
func TestDownWaitsForAnotherCommand(t *testing.T) {
	f := testDirectory(t)
	unlock := must.Get(lock(f.Dir))(t)
	said := make(chan string, 10)
	ended := make(chan error, 1)
	go func() { ended <- Down(t.Context(), f.Dir, false, lines(said)) }()
	if line := <-said; !strings.Contains(line, "waiting") || !strings.Contains(line, strconv.Itoa(os.Getpid())) {
		t.Errorf("said %q, want the process for which it waits", line)
	}
	unlock()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	if line := <-said; line != "stopping m1, m2, m3, front-door\n" {
		t.Errorf("then said %q", line)
	}
}

// lines passes on what is written.
type lines chan string

func (l lines) Write(p []byte) (int, error) {
	l <- string(p)
	return len(p), nil
}

func TestAWrongNameGetsTheRightOnes(t *testing.T) {
	f := testDirectory(t)
	err := f.host("m4")
	if hint := exitcode.HintOf(err); hint != "hactl dev status --dir "+f.Dir || err.Error() != `no master "m4" here, only m1, m2, m3; front-door runs one more balancer` {
		t.Errorf("%v, try %q", err, hint)
	}
	t.Setenv("XDG_STATE_HOME", "/state")
	if got := Command("/state/hactl/dev", "status"); got != "hactl dev status" {
		t.Errorf("in the default folder: %s", got)
	}
}

func TestALockFileLeftBehindIsNotALock(t *testing.T) {
	dir := t.TempDir()
	must.WriteFile(t, filepath.Join(dir, "lock"), "999999")
	unlock := must.Get(lock(dir))(t)
	unlock()
}

func TestValidate(t *testing.T) {
	good := Info{Masters: 3, Network: "127.0.1.0", FrontDoor: "127.0.0.1:6443"}
	must.Do(t, good.validate())
	cases := []struct {
		name string
		edit func(*Info)
		want string
	}{
		{"even", func(i *Info) { i.Masters = 2 }, "--masters 2"},
		{"seven", func(i *Info) { i.Masters = 7 }, "--masters 7"},
		{"network not loopback", func(i *Info) { i.Network = "10.0.0.0" }, "--network"},
		{"network not a /24", func(i *Info) { i.Network = "127.0.1.4" }, "--network"},
		{"front door without port", func(i *Info) { i.FrontDoor = "127.0.0.1" }, "--front-door"},
		{"front door outside", func(i *Info) { i.FrontDoor = "0.0.0.0:6443" }, "--front-door"},
		{"front door port", func(i *Info) { i.FrontDoor = "127.0.0.1:70000" }, "--front-door"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			i := good
			c.edit(&i)
			err := i.validate()
			if err == nil || !strings.Contains(err.Error(), c.want) || exitcode.Of(err) != exitcode.Usage {
				t.Errorf("err = %v, want one with %q and code 2", err, c.want)
			}
		})
	}
	both := Info{Masters: 4, Network: "x", FrontDoor: "y"}
	if err := both.validate(); err == nil || strings.Count(err.Error(), "\n") != 2 {
		t.Errorf("all faults at once, got: %v", err)
	}
}
