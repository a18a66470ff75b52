package main

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/must"
)

// firstToBeCalled runs hactl with a proxy in its environment, and reports whether it connects to "the proxy" or
// to "the server". SERVER in args is the server's address.
func firstToBeCalled(t *testing.T, args string) string {
	called := make(chan string, 3)
	listen := func(name string) (port string) {
		l := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
		t.Cleanup(func() { l.Close() })
		go func() {
			if c, err := l.Accept(); err == nil {
				called <- name
				c.Close()
			}
		}()
		_, port, _ = net.SplitHostPort(l.Addr().String())
		return port
	}
	// Go never uses a proxy for a loopback address. 0.0.0.0 is none, and leads to the same place.
	server, proxy := "0.0.0.0:"+listen("the server"), "http://127.0.0.1:"+listen("the proxy")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	cmd := exec.CommandContext(ctx, "hactl", strings.Fields(strings.ReplaceAll(args, "SERVER", server))...)
	cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), "HTTPS_PROXY="+proxy, "HTTP_PROXY="+proxy, "NO_PROXY=", "no_proxy=")
	const cluster = "{apiVersion: hactl/v1, kind: Cluster, name: prod, masters: [{name: m1, address: 127.0.0.1}]}"
	l := layout.Layout{Root: cmd.Dir}
	must.WriteFile(t, l.ConfigFile(), cluster)
	must.WriteFile(t, filepath.Join(l.PKI(), pki.GossipKeyFile), string(pki.NewGossipKey()))
	go func() {
		out, _ := cmd.CombinedOutput()
		called <- "nobody: " + string(out)
	}()
	return <-called
}

func TestOnlyDownloadsUseTheEnvironmentsProxy(t *testing.T) {
	for args, want := range map[string]string{
		"token revoke --yes --root . --etcd-servers http://SERVER": "the server",
		"kube get --from https://SERVER/release --to kube":         "the proxy",
	} {
		if got := firstToBeCalled(t, args); got != want {
			t.Errorf("hactl %s connects to %s, want %s", args, got, want)
		}
	}
}
