//go:build lab

package backups

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/test/must"
)

// large is the size of a whole backup, which needs more than one part of an upload.
const large = 140<<20 + 136

func name(n int) string {
	return backup.Manifest{Cluster: "prod", ID: "1a2b3c4d", Made: time.Date(2026, 12, 18, 0, n, 0, 0, time.UTC), Revision: int64(100 + n)}.Name()
}

func noise(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(b) // it never fails
	return b
}

func put(ctx context.Context, p backup.Target, n int, data []byte) error {
	return p.Put(ctx, name(n), bytes.NewReader(data), int64(len(data)))
}

// holds checks that a place contains exactly these backups, and nothing else that uses space.
func (s *server) holds(p backup.Target, want ...int) {
	s.t.Helper()
	all, err := p.List(s.t.Context())
	if err != nil || len(all) != len(want) {
		s.t.Errorf("in the place: %+v, %v; want %v", all, err, want)
		return
	}
	for i, n := range want {
		if all[i].Name != name(n) || !all[i].Whole {
			s.t.Errorf("listed as number %d: %+v, want %s", i, all[i], name(n))
		}
	}
	if parts, err := filepath.Glob(filepath.Join(s.folder, bucketName, ".sgwtmp", "multipart", "*", "*")); err != nil || len(parts) > 0 {
		s.t.Errorf("parts of uploads are left: %v, %v", parts, err)
	}
}

// Every way to specify the server works, and returns what was stored.
func TestS3(t *testing.T) {
	s := startServer(t, t.TempDir())
	data := noise(large)
	p := s.place("größe und mehr/prod", nil)
	s.holds(p)
	for _, n := range []int{1, 3, 2} {
		must.Do(t, put(t.Context(), p, n, data[len(data)-(n-1)*65<<20-648:]))
	}
	s.holds(p, 3, 2, 1)
	r := must.Get(p.Open(t.Context(), name(2)))(t)
	if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, data[len(data)-65<<20-648:]) {
		t.Errorf("read %d bytes, %v", len(got), err)
	}
	_ = r.Close()
	for range 2 { // deleting a missing backup is no error
		if err := p.Delete(t.Context(), name(2)); err != nil {
			t.Error(err)
		}
	}
	if _, err := p.Open(t.Context(), name(2)); !errors.Is(err, backup.ErrNotFound) {
		t.Errorf("one that vanished: %v", err)
	}
	s.holds(p, 3, 1)
	if all, err := s.place("größe und mehr", nil).List(t.Context()); err != nil || len(all) > 0 {
		t.Errorf("the folder above has %v, %v", all, err)
	}

	o := s.options()
	t.Setenv("AWS_ENDPOINT_URL_S3", o.Endpoint)
	t.Setenv("AWS_REGION", o.Region)
	t.Setenv("AWS_CA_BUNDLE", o.CAFile)
	t.Setenv("AWS_ACCESS_KEY_ID", accessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", secretKey)
	s.holds(s.place("größe und mehr/prod", func(o *backup.S3) { *o = backup.S3{PathStyle: true} }), 3, 1)
	s.holds(s.place("größe und mehr/prod", func(o *backup.S3) { *o = backup.S3{} }), 3, 1)
}

// Thousands of backups are listed with several requests.
func TestS3Many(t *testing.T) {
	s := startServer(t, t.TempDir())
	folder := filepath.Join(s.folder, bucketName, "prod")
	must.Do(t, os.Mkdir(folder, 0o755))
	var want []int
	for n := 2500; n > 0; n-- {
		want = append(want, n)
		must.Do(t, os.WriteFile(filepath.Join(folder, name(n)), make([]byte, 136), 0o600))
	}
	s.holds(s.place("prod", nil), want...)
}

// Each fault is reported with the next command, and leaves nothing behind.
func TestS3Refuses(t *testing.T) {
	s := startServer(t, t.TempDir())
	other := filepath.Join(t.TempDir(), "credentials")
	must.Do(t, os.WriteFile(other, []byte("[default]\naws_access_key_id = hactl\naws_secret_access_key = wrong\n"), 0o600))
	stranger := filepath.Join(t.TempDir(), "credentials")
	must.Do(t, os.WriteFile(stranger, []byte("[default]\naws_access_key_id = nobody\naws_secret_access_key = wrong\n"), 0o600))
	for _, c := range []struct {
		name, hint string
		place      backup.Target
	}{
		{"wrong secret", "check the keys", s.place("prod", func(o *backup.S3) { o.CredentialsFile = other })},
		{"unknown key", "keys", s.place("prod", func(o *backup.S3) { o.CredentialsFile = stranger })},
		{"unknown CA", "caFile", s.place("prod", func(o *backup.S3) { o.CAFile = "" })},
		{"plain HTTP", "curl -I", s.place("prod", func(o *backup.S3) { o.Endpoint = "http://" + s.address })},
		{"no bucket", "create the bucket", must.Get(backup.NewTarget("s3://elsewhere/prod", backup.Options{S3: s.options()}))(t)},
	} {
		_, listErr := c.place.List(t.Context())
		_, openErr := c.place.Open(t.Context(), name(1))
		for what, err := range map[string]error{"put": put(t.Context(), c.place, 1, make([]byte, 136)), "list": listErr, "open": openErr} {
			var coded *exitcode.Error
			if !errors.As(err, &coded) || !strings.Contains(coded.Hint, c.hint) {
				t.Errorf("%s, %s: %v; want a hint with %q", c.name, what, err, c.hint)
			}
		}
	}
	s.holds(s.place("prod", nil))
}

// cutter calls cut after a number of bytes was read.
type cutter struct {
	io.ReaderAt
	after int64
	cut   func()
}

func (c *cutter) ReadAt(p []byte, at int64) (int, error) {
	if at > c.after {
		c.cut()
	}
	return c.ReaderAt.ReadAt(p, at)
}

// An upload that is interrupted by us, by the server's death or by a full disk leaves nothing that
// looks like a backup or costs money.
func TestS3CutOff(t *testing.T) {
	disk := smallDisk(t, "200m")
	s := startServer(t, disk)
	p, data := s.place("prod", nil), noise(large)
	must.Do(t, put(t.Context(), p, 1, data[:648]))
	ctx, cancel := context.WithCancelCause(t.Context())
	stop := errors.New("asked to stop")
	err := p.Put(ctx, name(2), &cutter{bytes.NewReader(data), 100 << 20, func() { cancel(stop) }}, large)
	if !errors.Is(err, stop) {
		t.Errorf("cut off by us: %v", err)
	}
	s.holds(p, 1)

	if err := put(t.Context(), p, 3, append(data, data...)); err == nil {
		t.Error("twice the disk was stored")
	} else {
		t.Logf("full: %v", err)
	}
	s.holds(p, 1)

	err = p.Put(t.Context(), name(4), &cutter{bytes.NewReader(data), 100 << 20, s.kill}, large)
	var coded *exitcode.Error
	if !errors.As(err, &coded) || !strings.Contains(coded.Hint, s.address) {
		t.Errorf("the server's death: %v", err)
	}
	s.start()
	if all, err := p.List(t.Context()); err != nil || len(all) != 1 {
		t.Errorf("after the server's death: %v, %v", all, err)
	}
	// A day later, the next backup removes the abandoned parts.
	uploads, err := filepath.Glob(filepath.Join(s.folder, bucketName, ".sgwtmp", "multipart", "*", "*"))
	if err != nil || len(uploads) != 1 {
		t.Fatalf("uploads %v, %v", uploads, err)
	}
	old := time.Now().Add(-25 * time.Hour)
	must.Do(t, os.Chtimes(uploads[0], old, old))
	must.Do(t, put(t.Context(), p, 5, data[:648]))
	s.holds(p, 5, 1)
}
