package staticpod

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestMounts(t *testing.T) {
	w := newWorld(t)
	at := w.pod.Layout.Under
	for _, file := range []string{
		"/etc/kubernetes/pki/own.key", "/etc/kubernetes/pki/etcd/ca.key", "/etc/kubernetes/old/key", "/etc/ssl/certs/ca.crt",
		"/bin/v2/server", "/bin/podmaster", "/srv/archive/cert", "/srv/live/other", "/log/audit.log", "/unnamed/file", "/kms/other", "/hook/ca",
	} {
		must.Do(w.T, os.MkdirAll(filepath.Dir(at(file)), 0o700))
		must.Do(w.T, os.WriteFile(at(file), nil, 0o600))
	}
	must.Do(w.T, os.Symlink("v2/server", at("/bin/server")))
	must.Do(w.T, os.Symlink("../archive/cert", at("/srv/live/cert")))
	must.Do(w.T, os.Chmod(at("/etc/kubernetes/pki/etcd/ca.key"), 0))
	must.Do(w.T, os.Chmod(at("/etc/kubernetes/old"), 0))
	for file, text := range map[string]string{
		"/etc/kubernetes/pki/own.key": "endpoint: unix://ROOT/kms/later.sock\nkubeConfigFile: 'ROOT/srv/live/other'",
		"/srv/live/other":             `{"certificate-authority":"ROOT/hook/ca"}`,
		"/log/audit.log":              "written by the pod: ROOT/unnamed/file",
	} {
		must.Do(w.T, os.WriteFile(at(file), []byte(strings.ReplaceAll(text, "ROOT", w.pod.Layout.Root)), 0o600))
	}
	p := w.pod
	p.Podmaster, p.Writes = at("/bin/podmaster"), []string{at("/log")}
	p.Command = []string{
		at("/bin/server"), "--key=" + at("/etc/kubernetes/pki/own.key"), "--sni=" + at("/missing") + "," + at("/srv/live/cert") + ":example.com",
		"--log=" + at("/log/audit.log"), "--users=/etc/passwd", "--prefix=/", "--out=/dev/null", "--url=https://example.com/etc",
	}
	mounts := must.Get(p.mounts())(w.T)
	got := map[string]string{}
	for _, m := range mounts {
		short := strings.NewReplacer(p.Layout.Root, "")
		got[short.Replace(m.at)] = fmt.Sprint(short.Replace(m.from), " ", m.writable)
	}
	want := map[string]string{
		"/podmaster": "/bin/podmaster false", "/bin/server": "/bin/v2/server false", "/log": "/log true",
		"/etc/kubernetes": "/etc/kubernetes false", "/etc/kubernetes/pki/etcd/ca.key": "/dev/null false", "/etc/kubernetes/old": " false",
		"/etc/ssl/certs": "/etc/ssl/certs false", "/srv/live": "/srv/live false", "/srv/archive": "/srv/archive false", "/etc/passwd": "/etc/passwd false",
		"/kms": "/kms false", "/hook": "/hook false",
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%q\nwant %q", got, want)
	}
}

func TestParse(t *testing.T) {
	p := newWorld(t).pod
	p.CPU, p.Ready, p.Writes = "1", "https://[::1]:1/readyz", []string{"/a b", "/c"}
	p.Command = append(p.Command, "--", "--name", "other")
	if got, err := Parse(p.Wrapper()); err != nil || !reflect.DeepEqual(got, p) {
		t.Errorf("%+v, %v; want %+v", got, err, p)
	}
	for _, line := range []string{"/bin/true", "p __pod --image i -- /x", "p __pod --name ../n --image i -- /x", "p __pod --name n --image i -- x", "p __pod --what"} {
		if _, err := Parse(strings.Fields(line)); err == nil {
			t.Errorf("%s is accepted", line)
		}
	}
}
