package netcheck

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

func TestAnInterruptedCheckLeavesNoPod(t *testing.T) {
	dir := t.TempDir()
	files := func() int {
		all, _ := os.ReadDir(dir)
		return len(all)
	}
	api := httptest.NewServer(http.NotFoundHandler())
	defer api.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	during := 0
	_, err := Run(ctx, Config{Node: "w1", API: apiclient.Over(api.Client(), api.URL), Image: "pause", StaticPods: dir, Waiting: func(string) {
		during = files()
		cancel()
	}})
	if !errors.Is(err, context.Canceled) || during != 1 || files() != 0 {
		t.Errorf("%v; %d files during the check, %d after it", err, during, files())
	}
}

func TestParseResolvConf(t *testing.T) {
	server, domain, err := parseResolvConf("search kube-system.svc.corp.example svc.corp.example corp.example lan\nnameserver fd00::a\nnameserver 10.0.0.2\noptions ndots:5\n")
	if err != nil || server.String() != "fd00::a" || domain != "svc.corp.example" {
		t.Errorf("%s, %s, %v", server, domain, err)
	}
	for _, nodes := range []string{"", "search lan\nnameserver 10.0.0.2\n", "search kube-system.svc.x\nnameserver\n"} {
		if _, _, err := parseResolvConf(nodes); err == nil {
			t.Errorf("%q is taken for a pod's", nodes)
		}
	}
}
