//go:build lab

package packages

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
)

// TestTryIt runs the README's first section in a new clone, with Kubernetes from source and from a release.
func TestTryIt(t *testing.T) {
	s, manual, mirror := site{t: t}, readManual(t), startMirror(t, nil)
	s.publish(mirror, programs.Kube)
	store := must.Get(programs.New(programs.Config{}))(s.t)
	for up, cache := range map[string]string{manual.makeUpSource: store.Cache(), manual.makeUp: t.TempDir()} {
		home := must.Get(os.MkdirTemp("", "try"))(s.t) // sockets need a short path
		t.Cleanup(func() { s.ok(os.RemoveAll(home)) })
		s.ok(os.WriteFile(filepath.Join(home, "mirror.crt"), mirror.CA, 0o644))
		output(t, home, nil, "git", "clone", "--quiet", clone(t), "hactl")
		script := strings.NewReplacer(
			"\nhactl status", "\nuntil hactl status; do [ $SECONDS -lt 900 ]; sleep 1; done", // the member is still restarting
			"\nhactl dev down", "\n"+manual.dashboard+" >page 2>&1 &\nuntil grep http:// page; do kill -0 $!; sleep 0.1; done; kill $!\nhactl dev down",
		).Replace(manual.useDev)
		cmd := exec.CommandContext(t.Context(), "bash", "-exc", `eval "export $(go env | grep -E '^GO(CACHE|MODCACHE|PATH|ENV)=' | xargs -d '\n')"; export HOME=$0
			trap 'bin/hactl dev down' ERR
			`+manual.makeBuild+"\n"+up+"\n"+script, home)
		cmd.Dir = filepath.Join(home, "hactl")
		cmd.Env = append(os.Environ(), "XDG_STATE_HOME=", "KUBE=", "MAKEFLAGS=", "HACTL_CACHE="+cache, "HACTL_KUBE_RELEASE_URL="+mirror.URL, "SSL_CERT_DIR="+home+":/etc/ssl/certs",
			"HACTL_DEV_NETWORK=127.0.65.0", "HACTL_DEV_FRONT_DOOR=127.0.65.100:6443", "HACTL_LISTEN=127.0.65.100:0") // beside a developer's own cluster
		out, err := cmd.CombinedOutput()
		if err != nil || strings.Count(string(out), "\nkube-system ") < 2 {
			t.Errorf("%s: %v\n%s", up, err, out)
		}
	}
}
