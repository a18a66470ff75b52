//go:build lab

package backups

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/config"
	masters "github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

// narrow forwards connections to a server, and can cut one of them after a given amount of data.
type narrow struct {
	address string
	mu      sync.Mutex
	left    int64
	then    func()
}

func narrowed(t *testing.T, server string) *narrow {
	t.Helper()
	l := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	n := &narrow{address: l.Addr().String()}
	var all sync.WaitGroup
	all.Go(func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			all.Go(func() { n.forward(client, server) })
		}
	})
	t.Cleanup(func() { _ = l.Close(); all.Wait() })
	return n
}

// cutAfter waits for left more bytes from the server, in all connections together. Then it calls then,
// and cuts the connection that received the last of them. This happens once.
func (n *narrow) cutAfter(left int64, then func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.left, n.then = left, then
}

func (n *narrow) forward(client net.Conn, to string) {
	defer client.Close()
	server, err := net.Dial("tcp", to)
	if err != nil {
		return
	}
	defer server.Close()
	go func() { _, _ = io.Copy(server, client); _ = server.Close() }()
	_, _ = io.Copy(client, io.TeeReader(server, n))
}

var errCut = errors.New("cut")

func (n *narrow) Write(p []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.then == nil {
		return len(p), nil
	}
	if n.left -= int64(len(p)); n.left > 0 {
		return len(p), nil
	}
	n.then()
	n.then = nil
	return 0, errCut
}

// The server dies while a backup is being restored, or the connection breaks and the backup is
// gone. The command says what to do, the master keeps the data that it has, and once the backup
// can be read again the same command restores it.
func TestS3GoesAwayDuringARestore(t *testing.T) {
	s := startServer(t, t.TempDir())
	way := narrowed(t, s.address)
	o := s.options()
	_, cfg, etcd := master(t, t.TempDir(), config.Backup{Every: time.Hour, Keep: 48, To: []string{"s3://" + bucketName + "/prod"}, S3: config.S3{
		Endpoint: "https://" + way.address, Region: o.Region, CAFile: o.CAFile, CredentialsFile: o.CredentialsFile, Addressing: config.S3PathStyle,
	}})
	cfg.Cluster.Masters = []config.Master{{Name: "m1", Address: etcdtest.Address(t)}}
	must.Do(t, os.WriteFile(cfg.Layout.ConfigFile(), must.Get(config.Marshal(cfg.Cluster))(t), 0o644))
	must.Get(masters.EnsureSecrets(cfg.Layout, cfg.Cluster))(t)
	cfg.Files = func() (map[string][]byte, error) { return masters.BackupFiles(cfg.Layout, cfg.Cluster) }
	fill(t, etcd, 40)
	saved, err := job.New(cfg).Save(t.Context())
	if err != nil || saved.Destinations[0].Error != "" {
		t.Fatalf("%+v, %v", saved, err)
	}
	etcd.Members[0].Kill()
	object := filepath.Join(s.folder, bucketName, "prod", saved.Name)

	restore := func() (string, error) {
		t.Helper()
		out, err := exec.CommandContext(t.Context(), filepath.Join("..", "..", "..", "bin", "hactl"), "restore", saved.Destinations[0].Destination+"/"+saved.Name, "--yes",
			"--root", cfg.Layout.Root, "--name", "m1", "--identity", filepath.Join(cfg.Layout.PKI(), pki.RecoveryKeyFile)).CombinedOutput()
		return string(out), err
	}
	if out, err := restore(); err != nil {
		t.Fatalf("%v: run `make build` first\n%s", err, out)
	}
	before := files(t, cfg.Layout.EtcdData())
	refused := func(what, hint string) {
		t.Helper()
		out, err := restore()
		t.Logf("%s: %s", what, out)
		if err == nil || !strings.Contains(out, "try: "+hint) {
			t.Errorf("%s: %v; want the hint %q in\n%s", what, err, hint, out)
		}
		if after := files(t, cfg.Layout.EtcdData()); after != before {
			t.Errorf("%s: the data were\n%s\nand are\n%s", what, before, after)
		}
	}
	works := func(what string) {
		t.Helper()
		if out, err := restore(); err != nil || !strings.Contains(out, "m1 is restored; its old data is in ") {
			t.Errorf("%s: %v\n%s", what, err, out)
		}
		before = files(t, cfg.Layout.EtcdData())
	}

	way.cutAfter(10<<20, s.kill)
	refused("the server dies", "curl -I https://"+way.address+"; once it answers, the same command again")
	refused("it is still away", "check that it answers")
	s.start()
	works("the server is back")

	away := filepath.Join(t.TempDir(), "away")
	way.cutAfter(10<<20, func() {
		if err := os.Rename(object, away); err != nil {
			t.Error(err)
		}
	})
	refused("the backup vanishes", "curl -I")
	refused("it is gone", "hactl backup ls")
	must.Do(t, os.Rename(away, object))
	works("the backup is back")
}

// files lists what is below a folder, with sizes and times.
func files(t *testing.T, dir string) string {
	t.Helper()
	var b bytes.Buffer
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil {
			fi := must.Get(d.Info())(t)
			fmt.Fprintln(&b, path, fi.Size(), fi.ModTime().UnixNano())
		}
		return err
	})
	must.Do(t, err)
	return b.String()
}
