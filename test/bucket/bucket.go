// Package bucket runs a real S3 server, with TLS, on a host of a lab.
package bucket

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
	"github.com/hactl/hactl/test/testwait"
)

// Place is the destination for backups.
const Place = "s3://backups/größe x"

// VolumesPlace is the destination for the copies of volumes.
const VolumesPlace = "s3://volumes/größe x"

const secret, region = "a secret/with+signs==", "eu-lab-1"

// Program returns the bind that a lab needs for Serve.
func Program(t *testing.T) hosts.Bind {
	t.Helper()
	dir, _, err := programs.Find(t.Context(), programs.S3)
	must.Do(t, err)
	return hosts.Bind{Source: dir, Target: "/opt/s3"}
}

// Server has the bucket of Place.
type Server struct {
	name, key string // the name is part of its files' names
	endpoint  string
	ca        []byte
}

// Serve runs a server on h until the test ends.
func Serve(t *testing.T, lab *hosts.Lab, h *hosts.Host) Server {
	t.Helper()
	return Server{name: "s3", key: "hactl"}.serve(t, lab, h, "backups", "7070")
}

// ServeVolumes runs a second server, with other keys, for VolumesPlace.
func ServeVolumes(t *testing.T, lab *hosts.Lab, h *hosts.Host) Server {
	t.Helper()
	return Server{name: "volumes", key: "nodes"}.serve(t, lab, h, "volumes", "7071")
}

func (s Server) caFile() string          { return "/etc/hactl/" + s.name + "-ca.crt" }
func (s Server) credentialsFile() string { return "/etc/hactl/" + s.name + "-credentials" }

func (s Server) serve(t *testing.T, lab *hosts.Lab, h *hosts.Host, bucket, port string) Server {
	t.Helper()
	address, keys, data := h.Address().String()+":"+port, "/root/"+s.name, "/srv/"+s.name
	s.endpoint, s.ca = "https://"+address, issue(t, h, keys)
	must.Get(h.Exec(t.Context(), "mkdir", "-p", data+"/"+bucket, "/srv/sidecar"))(t)
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	t.Cleanup(stop)
	server, err := h.Command(ctx, "env", "ROOT_ACCESS_KEY="+s.key, "ROOT_SECRET_KEY="+secret, "HOME=/root",
		"/opt/s3/versitygw", "--port", address, "--cert", keys+"/apiserver.crt", "--key", keys+"/apiserver.key", "--region", region, "--quiet",
		"posix", "--sidecar", "/srv/sidecar", data)
	must.Do(t, err)
	server.Stdout, server.Stderr = t.Output(), t.Output()
	must.Do(t, server.Start())
	t.Cleanup(func() {
		stop()
		_ = server.Wait() // always reports that it was killed
	})
	testwait.For(t, "the S3 server", 5*time.Minute, func() error {
		conn, err := lab.DialContext(t.Context(), "tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return s
}

// issue gives h a certificate and its key, and returns the CA.
func issue(t *testing.T, h *hosts.Host, into string) (ca []byte) {
	t.Helper()
	dir := layout.Layout{Root: t.TempDir()}.PKI()
	keys := must.Get(pki.New(pki.Config{Dir: dir, Cluster: "s3"}))(t)
	must.Get(keys.EnsureCAs())(t)
	must.Get(keys.EnsureLeaves(pki.Leaves{Self: pki.Master{Name: h.Name(), Address: h.Address().String()}, ServiceIP: "10.96.0.1"}))(t)
	read := func(name string) []byte { return must.Get(os.ReadFile(filepath.Join(dir, name)))(t) }
	for _, name := range []string{"apiserver.crt", "apiserver.key"} {
		must.Do(t, h.WriteFile(t.Context(), into+"/"+name, read(name), 0o600))
	}
	return read("ca.crt")
}

// Setting is the line of cluster.yaml that sends backups to Place.
func (s Server) Setting() string {
	return `etcd: {backup: {to: ["` + Place + `"], s3: ` + s.Access() + "}}\n"
}

// Access is the value of a field s3.
func (s Server) Access() string {
	return `{endpoint: "` + s.endpoint + `", region: ` + region + ", caFile: " + s.caFile() + ", credentialsFile: " + s.credentialsFile() + ", addressing: path}"
}

// Equip gives a master the files that Setting names.
func (s Server) Equip(t *testing.T, h *hosts.Host) {
	t.Helper()
	must.Do(t, h.WriteFile(t.Context(), s.caFile(), s.ca, 0o644))
	must.Do(t, h.WriteFile(t.Context(), s.credentialsFile(), []byte("[default]\naws_access_key_id = "+s.key+"\naws_secret_access_key = "+secret+"\n"), 0o600))
}

// Environment returns the variables with which h reaches the server without those files.
func (s Server) Environment(t *testing.T, h *hosts.Host) []string {
	t.Helper()
	const bundle = "/root/s3-ca.crt"
	must.Do(t, h.WriteFile(t.Context(), bundle, s.ca, 0o644))
	return []string{
		"AWS_ENDPOINT_URL_S3=" + s.endpoint, "AWS_REGION=" + region, "AWS_CA_BUNDLE=" + bundle,
		"AWS_ACCESS_KEY_ID=" + s.key, "AWS_SECRET_ACCESS_KEY=" + secret,
	}
}
