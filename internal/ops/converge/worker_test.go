package converge

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/units/systemd"
	"github.com/hactl/hactl/test/must"
)

func TestAWorkersBalancer(t *testing.T) {
	c := config.Default()
	c.Name = "prod"
	c.Masters = []config.Master{{Name: "m1", Address: "10.245.1.11"}}
	files := must.Get(RenderWorker(c, layout.Layout{}, master.Binaries{Hactl: "/opt/hactl/bin/hactl"}, ":6443", systemd.Options{Version: 252}))(t)
	if len(files) != 2 || files[0].Name != "hactl-lb.socket" || files[1].Name != "hactl-lb.service" {
		t.Fatalf("files: %v", files)
	}
	for i, wants := range [][]string{
		{"ListenStream=6443\n", "WantedBy=sockets.target\n"},
		{
			"ExecStart=/opt/hactl/bin/hactl lb run --from-masters --listen :6443 --listen-metrics 127.0.0.1:9445\n",
			"Sockets=hactl-lb.socket\n", "Type=notify\n",
			"WantedBy=multi-user.target\n", // it has no hactl.target, which only masters have
		},
	} {
		for _, want := range wants {
			if !strings.Contains(string(files[i].Text), want) {
				t.Errorf("%s has no %q:\n%s", files[i].Name, want, files[i].Text)
			}
		}
	}
	if strings.Contains(string(files[1].Text), "--root") {
		t.Errorf("a machine's own paths need no --root:\n%s", files[1].Text)
	}
	if _, err := RenderWorker(c, layout.Layout{}, master.Binaries{Hactl: "/h"}, "nowhere", systemd.Options{Version: 252}); err == nil {
		t.Error("no error for an address that is none")
	}
}
