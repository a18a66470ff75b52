//go:build lab

package backups

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
	"github.com/hactl/hactl/test/testwait"
)

const (
	accessKey, secretKey = "hactl", "a secret/with+signs=="
	bucketName           = "backups"
	patience             = time.Minute
)

// server is versitygw, which serves a folder, with TLS and its own CA.
type server struct {
	t       *testing.T
	program string
	folder  string // each bucket is a folder in it
	pki     string
	address string
	process *exec.Cmd
	log     bytes.Buffer
}

func startServer(t *testing.T, folder string) *server {
	t.Helper()
	dir, _, err := programs.Find(t.Context(), programs.S3)
	must.Do(t, err)
	l := layout.Layout{Root: t.TempDir()}
	keys := must.Get(pki.New(pki.Config{Dir: l.PKI(), Cluster: "s3"}))(t)
	must.Get(keys.EnsureCAs())(t)
	must.Get(keys.EnsureLeaves(pki.Leaves{Self: pki.Master{Name: "s3", Address: "127.0.0.1"}, ServiceIP: "10.96.0.1"}))(t)
	port := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	s := &server{t: t, program: filepath.Join(dir, "versitygw"), folder: folder, pki: l.PKI(), address: port.Addr().String()}
	must.Do(t, port.Close())
	must.Do(t, os.MkdirAll(filepath.Join(folder, bucketName), 0o755))
	t.Cleanup(func() {
		s.kill()
		if t.Failed() {
			t.Logf("versitygw: %s", s.log.String())
		}
	})
	s.start()
	return s
}

func (s *server) start() {
	s.t.Helper()
	s.process = exec.Command(s.program, "--port", s.address, "--cert", filepath.Join(s.pki, "apiserver.crt"), "--key", filepath.Join(s.pki, "apiserver.key"),
		"--region", "eu-lab-1", "--health", "/healthz", "--quiet", "posix", "--sidecar", s.sidecar(), s.folder)
	s.process.Env = []string{"ROOT_ACCESS_KEY=" + accessKey, "ROOT_SECRET_KEY=" + secretKey, "HOME=" + s.t.TempDir()}
	s.process.Stdout, s.process.Stderr = &s.log, &s.log
	s.process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must.Do(s.t, s.process.Start())
	testwait.For(s.t, "the S3 server", patience, func() error {
		conn, err := net.DialTimeout("tcp", s.address, time.Second)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// sidecar returns the folder with the server's metadata, because not every file system has extended
// attributes.
func (s *server) sidecar() string {
	dir := s.pki + ".sidecar"
	must.Do(s.t, os.MkdirAll(dir, 0o755))
	return dir
}

func (s *server) kill() {
	if s.process.ProcessState == nil {
		_ = s.process.Process.Kill()
		_ = s.process.Wait() // returns the error that it was killed
	}
}

func (s *server) signal(sig syscall.Signal) {
	s.t.Helper()
	must.Do(s.t, s.process.Process.Signal(sig))
}

// options returns a configuration with every setting for the server.
func (s *server) options() backup.S3 {
	file := filepath.Join(s.t.TempDir(), "credentials")
	text := fmt.Sprintf("[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n", accessKey, secretKey)
	must.Do(s.t, os.WriteFile(file, []byte(text), 0o600))
	return backup.S3{
		Endpoint: "https://" + s.address, Region: "eu-lab-1", CAFile: filepath.Join(s.pki, "ca.crt"), PathStyle: true, CredentialsFile: file,
	}
}

func (s *server) place(prefix string, change func(*backup.S3)) backup.Target {
	s.t.Helper()
	o := s.options()
	if change != nil {
		change(&o)
	}
	return must.Get(backup.NewTarget("s3://"+bucketName+"/"+prefix, backup.Options{S3: o}))(s.t)
}
