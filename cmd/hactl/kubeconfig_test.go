package main

import (
	"os"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/pki"
)

func TestKubeconfigFromTheDesk(t *testing.T) {
	d := newDesk(t, `printf '<%s>' "$@" >>"$DESK/asked"; cat "$DESK/printed" || { echo '{"error":{"code":3,"message":"no key"}}' >&2; exit 3; }`)
	d.want(exitcode.Refused, "", "kubeconfig")
	printed, err := pki.Kubeconfig{Cluster: "prod", User: "ada", Server: "https://k8s.test", CA: []byte("ca"), Cert: []byte("cert"), Key: []byte("key")}.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	d.write("printed", string(printed))
	d.want(exitcode.OK, string(printed), "kubeconfig", "--server", "https://k8s.test")

	d.write("asked", "")
	d.want(exitcode.Refused, "", "kubeconfig", "--user", "ada", "--ttl", "1h", "--write", "printed") // and nothing is issued
	out, err := d.run(t.Context(), "", "kubeconfig", "--user", "ada $HOME", "--group", "a b")
	asked, _ := os.ReadFile("asked")
	if err != nil || string(asked) != "<kubeconfig><--server=><--user=ada $HOME><--ttl=8h0m0s><--group=a b>" || !strings.Contains(out, "prod-m3") || strings.Contains(out, "exec:") {
		t.Errorf("%v; asked %s, and printed\n%s", err, asked, out)
	}

	d.want(exitcode.OK, "", "kubeconfig", "--write", "new.yaml")
	if text, err := os.ReadFile("new.yaml"); !strings.Contains(string(text), "__kubeconfig") {
		t.Errorf("%v\n%s", err, text)
	}
}
