package etcdadmin

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

func TestSaveSnapshot(t *testing.T) {
	t.Parallel()
	opts := membertest.Calm
	opts.TLS = true
	c := etcdtest.Start(t, 3, opts)
	admin := New(Config{Endpoints: c.Endpoints(), TLS: c.TLS()})
	cl := c.Client()
	var revision int64
	for i := range 20 {
		testwait.For(t, "a write", membertest.Patience, func() error {
			resp, err := cl.Put(membertest.Within(t), fmt.Sprint("k", i), strings.Repeat("v", 1<<12))
			if err == nil {
				revision = resp.Header.Revision
			}
			return err
		})
	}
	// Wait until the followers have the writes.
	for _, m := range c.Members {
		m.WaitServing()
	}
	dir := t.TempDir()
	file := filepath.Join(dir, "etcd.snapshot")
	var done, total int64
	s := must.Get(admin.Save(membertest.Within(t), file, func(d, of int64) { done, total = d, of }))(t)
	fi, err := os.Stat(file)
	if err != nil || fi.Mode().Perm() != 0o600 || fi.Size() != s.Size || done != s.Size || total != s.Size {
		t.Errorf("file %v, %v; snapshot %+v, progress %d of %d", fi, err, s, done, total)
	}
	if s.Revision != revision || s.Keys < 20 || s.Member == c.Leader().Name || s.Cluster == "" || len(s.SHA256) != 64 || s.Version == "" {
		t.Errorf("got %+v, want revision %d of a follower", s, revision)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 1 {
		t.Errorf("the directory has %v, %v; want the snapshot only", left, err)
	}
	if _, err := admin.Save(membertest.Within(t), file, nil); !errors.Is(err, fs.ErrExist) {
		t.Errorf("over a file: %v, want fs.ErrExist", err)
	}
	if _, err := admin.Save(membertest.Within(t), filepath.Join(dir, "no", "file"), nil); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("into no directory: %v", err)
	}
	for _, m := range c.Members {
		m.Kill()
	}
	if _, err := admin.Save(membertest.Within(t), file+"2", nil); !errors.Is(err, ErrUnreachable) {
		t.Errorf("of nobody: %v, want ErrUnreachable", err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 1 {
		t.Errorf("after failures the directory has %v, %v", left, err)
	}
}

func TestSnapshotIsChecked(t *testing.T) {
	data := []byte(strings.Repeat("0123456789", 1000))
	sum := sha256.Sum256(data)
	for name, tt := range map[string]struct {
		sent []byte
		err  string
	}{
		"whole":      {append(bytes.Clone(data), sum[:]...), ""},
		"cut short":  {data, "its hash is"},
		"one bit":    {append(append([]byte("1"), data[1:]...), sum[:]...), "its hash is"},
		"nothing":    {nil, "ended after 0 bytes"},
		"a few":      {data[:31], "ended after 31 bytes"},
		"only hash":  {sum[:], "its hash is"},
		"more after": {append(append(bytes.Clone(data), sum[:]...), 0), "its hash is"},
	} {
		for _, size := range []int{1, 31, 32, 33, 1 << 20} {
			h := &trailedHash{hash: sha256.New()}
			for rest := tt.sent; len(rest) > 0; {
				n := min(size, len(rest))
				h.write(rest[:n])
				rest = rest[n:]
			}
			if err := h.check(); (err == nil) != (tt.err == "") || err != nil && !strings.Contains(err.Error(), tt.err) {
				t.Errorf("%s, in blobs of %d: %v, want %q", name, size, err, tt.err)
			}
		}
	}

	bad := filepath.Join(t.TempDir(), "bad")
	for name, content := range map[string][]byte{"empty": nil, "zeros": make([]byte, 1<<16), "noise": bytes.Repeat([]byte{0xed, 0xda, 0x0c, 0xed}, 1<<14)} {
		must.Do(t, os.WriteFile(bad, content, 0o600))
		if err := new(Snapshot).check(bad); err == nil {
			t.Errorf("a database of %s is taken", name)
		}
	}
}

// The source is a healthy follower, and not one that is behind, cut off or damaged, whose
// backup would be old or bad.
func TestSnapshotSource(t *testing.T) {
	own := ""
	source := func(text string, change, mutant func([]MemberStatus)) string {
		ms := members(text)
		for i := range ms {
			ms[i].ID, ms[i].IDText = uint64(i+1), ms[i].Name
		}
		if change != nil {
			change(ms)
		}
		if mutant != nil {
			mutant(ms)
		}
		m, err := snapshotSource(ms, own)
		if err != nil && !errors.Is(err, ErrUnreachable) {
			t.Errorf("%s: %v", text, err)
		}
		return m.Name
	}
	each := func(change func(*MemberStatus)) func([]MemberStatus) {
		return func(ms []MemberStatus) {
			for i := range ms {
				change(&ms[i])
			}
		}
	}
	mutants := map[string]func([]MemberStatus){
		"damage is not looked at": each(func(m *MemberStatus) { m.Alarms = nil }),
		"who is behind is well":   each(func(m *MemberStatus) { m.Applied = 5000 }),
		"who is cut off is well":  each(func(m *MemberStatus) { m.LeaderID = "1" }),
		"a learner is a follower": each(func(m *MemberStatus) {
			if m.Role == Learner {
				m.Role = Voter
			}
		}),
		"the leader is a follower": each(func(m *MemberStatus) { m.Role = Voter }),
	}
	for _, c := range []struct {
		members string
		change  func([]MemberStatus)
		want    string
	}{
		{"m1* m2 m3 m4! m5?", func(ms []MemberStatus) { ms[1].Applied-- }, "m3"},
		{"m1*", nil, "m1"},
		{"m1! m2?", nil, ""},
		{"m1* m2…", nil, "m1"},
		{"m1* m2… m3", nil, "m3"},
		{"m1* m2# m3", nil, "m3"},
		{"m1* m2#", nil, "m1"},
		{"m1* m2", func(ms []MemberStatus) { ms[1].LeaderID = "" }, "m1"},
		{"m1 m2… m3!", func(ms []MemberStatus) { ms[0].LeaderID, ms[1].LeaderID = "", "" }, "m1"},
	} {
		if got := source(c.members, c.change, nil); got != c.want {
			t.Errorf("%s: %q is asked, want %q", c.members, got, c.want)
		}
		for name, m := range mutants {
			if source(c.members, c.change, m) != c.want {
				delete(mutants, name)
			}
		}
	}
	for name := range mutants {
		t.Errorf("nobody notices that %s", name)
	}
	ahead := func(ms []MemberStatus) { ms[1].Applied, ms[2].Applied = ms[1].Applied+5, ms[2].Applied+9 }
	for _, c := range []struct{ own, members, want string }{
		{"m2", "m1* m2 m3", "m2"}, {"m3", "m1* m2 m3", "m3"}, {"m1", "m1* m2 m3", "m3"}, {"", "m1* m2 m3", "m3"}, {"m2", "m1* m2! m3", "m3"},
	} {
		if own = c.own; source(c.members, ahead, nil) != c.want {
			t.Errorf("%s, on the machine of %q: %q is asked, want %q", c.members, c.own, source(c.members, ahead, nil), c.want)
		}
	}
}
