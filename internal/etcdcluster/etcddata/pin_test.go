package etcddata

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
)

func TestAPinFollowsEveryChangeOfTheIntent(t *testing.T) {
	dir := t.TempDir()
	file, pin := IntentFile(dir), Pin(dir)
	write := func(path, id string, at time.Time) {
		t.Helper()
		in := NewIntent("prod", "m1", examplePeers())
		in.State, in.MemberID, in.ClusterID = Used, "1", id
		text, err := json.Marshal(in)
		if err != nil || os.WriteFile(path, text, 0o600) != nil || os.Chtimes(path, at, at) != nil {
			t.Fatalf("write %s: %v", path, err)
		}
	}
	expect := func(what, want string) {
		t.Helper()
		if got := pin.ID(); got != want {
			t.Errorf("%s: %q, want %q", what, got, want)
		}
	}
	old, recent := time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	expect("no file", "")
	write(file, "a", old)
	expect("the first file", "a")
	write(file, "b", old)
	expect("a file that seems unchanged is not read", "a")

	other := filepath.Join(dir, "other")
	write(other, "c", old)
	must.Do(t, os.Rename(other, file))
	expect("another file with the same time", "c")
	write(file, "d", recent)
	expect("a write in place", "d")
	write(file, "e", recent)
	expect("another write within the same tick", "e")
	write(file, "f", old)
	expect("an old file again", "f")
	must.Do(t, os.Remove(file))
	expect("a removed file", "")
}
