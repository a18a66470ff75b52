package kube

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
)

// lateLine is logged by another goroutine, while the program is about to exit.
const lateLine = `I1219 18:02:03.3 4168 shared_informer.go:370] "Waiting for caches to sync"`

func TestReasonFromTheLastOutput(t *testing.T) {
	for _, c := range []struct{ name, out, want string }{
		{"a flag that nobody knows", "Error: unknown flag: --nosuch\n", "unknown flag: --nosuch"},
		{
			"a refusal", `I1219 18:02:02.900000 4168 options.go:263] external host was not specified, using 10.0.0.1
E1219 18:02:03.219216    4168 run.go:72] "command failed" err="[no \"a\", no b]"
`, `[no "a", no b]`,
		},
		{"several lines", "E1219 18:02:01.0 1 x.go:1] \"other\" err=\"not this\"\nE1219 18:02:03.2 4168 run.go:72] \"command failed\" err=<\n\tone:\n\t  two\n >\n", "one: two"},
		{"JSON", `{"ts":1,"msg":"Version"}` + "\n" + `{"ts":2,"msg":"command failed","err":"no \"a\""}` + "\n", `no "a"`},
		{"JSON, with a late line", `{"msg":"command failed","err":"no a"}` + "\n" + `{"msg":"Unable to sync","err":"not this"}`, "no a"},
		{"fatal, with a late line", "F1219 18:02:03.2    4168 instance.go:233] Error creating leases: no [a]\n" + lateLine, "Error creating leases: no [a]"},
		{"a panic", "panic: oh\n\ngoroutine 1 [running]:\nexit status 2\n", "exit status 2"},
		{"silence", "\n", ""},
	} {
		if got := LastWords(c.out); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

// Whatever a program prints, there is always a reason.
func FuzzLastWords(f *testing.F) {
	for _, s := range []string{`"command failed" err="`, "err=<", "Error: ", "{\"err\":\"x\"}", "a\nb", `err="\x"`} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, out string) {
		if LastWords("it says "+out+"\nlast") == "" {
			t.Errorf("nothing is told of %q", out)
		}
	})
}

// program replaces all of Kubernetes' binaries with a shell script, which has the command line in
// $*.
func program(t *testing.T, c *config.Cluster, script string) {
	t.Helper()
	c.Kubernetes.BinDir = t.TempDir()
	for _, name := range []string{"kube-apiserver", "kube-scheduler", "kube-controller-manager"} {
		write(t, filepath.Join(c.Kubernetes.BinDir, name), "#!/bin/sh\n"+script+"\n", 0o755)
	}
}

// Binaries that are asked cannot connect to anything, because the files that they would need do
// not exist.
func TestAskedProgramsCannotConnect(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	c := three()
	c.APIServer.ExtraArgs = map[string]string{"etcd-certfile": "/etc/ssl/own.crt", "etcd-keyfile": "/etc/ssl/own.key", "bind-address": "::"}
	c.APIServer.ExtraArgs["client-ca-file"] = "/etc/kubernetes/pki/ca.crt" // a new master has none yet
	c.Singletons[0].ExtraArgs = map[string]string{"kubeconfig": "/root/.kube/config"}
	program(t, c, `
for a in "$@"; do case "$a" in
	--etcd-certfile=*) cert=${a#*=};; --etcd-keyfile=*) key=${a#*=};; --kubeconfig=*) cert=${a#*=} key=$cert;;
	--bind-address=*) bind=${a#*=};; --tls-cert-file=*|--client-ca-file=*) test -s "${a#*=}" || { echo "Error: no ${a#*=}" >&2; exit 1; };;
esac; done
test "$bind" = 127.0.0.1 && ! test -e "$cert" && ! test -e "$key" || { echo "Error: it could connect with $cert" >&2; exit 1; }
echo "E1219 18:02:03.2 4168 run.go:72] \"command failed\" err=\"open $cert: no such file or directory\"" >&2
exit 1`)
	if refusals, err := Ask(t.Context(), c, "m1"); err != nil || len(refusals) > 0 {
		t.Errorf("%+v, %v", refusals, err)
	}
	if left, err := os.ReadDir(os.TempDir()); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// A scheduler with a configuration of its own takes its kubeconfig from there, and not from the flag.
func TestANewMasterLacksTheSchedulersKubeconfig(t *testing.T) {
	for file, want := range map[string]int{"/etc/kubernetes/scheduler.conf": 2, "/etc/other.conf": 3} {
		c := three()
		program(t, c, "echo 'Error: stat "+file+": no such file or directory'; exit 1")
		if refusals, err := Ask(t.Context(), c, "m1"); err != nil || len(refusals) != want {
			t.Errorf("%s: %+v, %v", file, refusals, err)
		}
	}
}

// The API server ends with klog.Fatal at its first connection, and may still log afterwards.
func TestALateLineIsNoRefusal(t *testing.T) {
	const missing = `Error creating leases: open $cert: no such file or directory`
	for name, c := range map[string]struct {
		log     string
		exit    int
		refusal string
	}{
		"text":          {"F1219 18:02:03.2 4168 instance.go:233] " + missing + "\n" + lateLine, 255, ""},
		"JSON":          {`{"msg":"` + missing + `","v":0}` + "\n" + `{"msg":"Waiting for caches to sync","v":0}`, 255, ""},
		"another fault": {`I1219 18:02:03.1 4168 flags.go:64] FLAG: --etcd-certfile="$cert"` + "\nF1219 18:02:03.2 4168 instance.go:270] no range\n" + lateLine, 255, "no range"},
		"a later fault": {"W1219 18:02:03.1 4168 x.go:1] " + missing + "\nError: no plugin", 1, "no plugin"},
	} {
		cluster := three()
		cluster.Singletons = nil
		program(t, cluster, fmt.Sprintf("for a; do case $a in --etcd-certfile=*) cert=${a#*=}; esac; done\ncat <<END\n%s\nEND\nexit %d", c.log, c.exit))
		var want []Refusal
		if c.refusal != "" {
			want = []Refusal{{config.KubeAPIServer, c.refusal}}
		}
		if got, err := Ask(t.Context(), cluster, "m1"); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %+v, %v; want %+v", name, got, err, want)
		}
	}
}

// A user's own certificate is used with this machine's key, and not checked without it.
func TestOwnCertificates(t *testing.T) {
	l, machine, own := layout.Layout{Root: t.TempDir()}, layout.Layout{Root: t.TempDir()}, filepath.Join(t.TempDir(), "own.crt")
	write(t, own, "x", 0o600)
	write(t, filepath.Join(l.Kubernetes(), auditPolicyName), "x", 0o600)
	ours, theirs := func(name string) string { return filepath.Join(l.PKI(), name) }, func(name string) string { return filepath.Join(machine.PKI(), name) }
	check := func(name string, in, want []string) {
		t.Helper()
		if got := withOwnFiles(l, machine, in); !slices.Equal(got, want) {
			t.Errorf("%s:\n%q, want\n%q", name, got, want)
		}
	}
	key := "--tls-private-key-file=" + ours("apiserver.key")
	pair := []string{"x", "--tls-cert-file=" + own, key}
	check("without the key", pair, []string{"x", "--tls-cert-file=" + ours("apiserver.crt"), key})
	absent := []string{"x", "--tls-cert-file=/nowhere/own.crt", key}
	check("a certificate that is not there", absent, absent)
	check("what is to come", []string{
		"x", "--kubelet-certificate-authority=" + theirs("ca.crt"), "--a=" + theirs("sa.pub"), "--b=" + theirs("typo.crt"), "--c=" + theirs("etcd/server.crt"),
		"--audit-policy-file=" + filepath.Join(machine.Kubernetes(), auditPolicyName), "--v=", "--tls-sni-cert-key=" + own + "," + theirs("apiserver.key") + ":a.example",
	}, []string{
		"x", "--kubelet-certificate-authority=" + ours("ca.crt"), "--a=" + ours("sa.pub"), "--b=" + theirs("typo.crt"), "--c=" + ours("etcd/server.crt"),
		"--audit-policy-file=" + filepath.Join(l.Kubernetes(), auditPolicyName), "--v=",
	})
	write(t, theirs("apiserver.key"), "x", 0o600)
	check("with the key", pair, []string{"x", "--tls-cert-file=" + own, "--tls-private-key-file=" + theirs("apiserver.key")})
}

func TestRefusals(t *testing.T) {
	c := three()
	program(t, c, `echo "Error: $(basename "$0") knows no such flag" >&2; exit 1`)
	refusals, err := Ask(t.Context(), c, "m1")
	if err != nil || len(refusals) != 3 || refusals[1] != (Refusal{"kube-scheduler", "kube-scheduler knows no such flag"}) {
		t.Errorf("%+v, %v", refusals, err)
	}
	c.Singletons = nil // then only the API server is checked
	if refusals, err = Ask(t.Context(), c, "m1"); err != nil || len(refusals) != 1 || refusals[0].Program != "kube-apiserver" {
		t.Errorf("%+v, %v", refusals, err)
	}
	program(t, c, "exit 0")
	if refusals, err = Ask(t.Context(), c, "m1"); err != nil || len(refusals) != 1 || !strings.Contains(refusals[0].Why, "without a message") {
		t.Errorf("%+v, %v", refusals, err)
	}
	c.APIServer.AuthenticationFile = "/nowhere/authentication.yaml"
	if refusals, err = Ask(t.Context(), c, "m1"); err != nil || len(refusals) != 1 || !strings.Contains(refusals[0].Why, "apiServer.authenticationFile: open /nowhere") {
		t.Errorf("%+v, %v", refusals, err)
	}
	c = three()
	c.Kubernetes.BinDir = "/nowhere"
	if refusals, err = Ask(t.Context(), c, "m1"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%+v, %v", refusals, err)
	}
}
