package probe

import (
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/watchdog"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
)

// If a member answers no reads, but reports that it is at work, the watchdog does not restart it.
func TestAMemberAtWorkIsNotHung(t *testing.T) {
	for _, gauge := range slices.Sorted(maps.Keys(etcdadmin.WorkGauges())) {
		self := config.Master{Name: "m1", Address: etcdtest.Address(t)}
		listener := must.Get(net.Listen("tcp", net.JoinHostPort(self.MetricsAddress(), strconv.Itoa(config.EtcdMetricsPort))))(t)
		mux := http.NewServeMux()
		mux.HandleFunc("/livez", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
		mux.HandleFunc("/metrics", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, gauge+" 1\n") })
		server := &http.Server{Handler: mux}
		go func() { _ = server.Serve(listener) }()
		t.Cleanup(func() { _ = server.Close() })

		p := &Probes{self: self, Etcd: http.DefaultClient}
		ctx, cancel := context.WithCancel(t.Context()) // with a deadline, it would wait a quarter of the time before it asks
		defer time.AfterFunc(time.Minute, cancel).Stop()
		var working *watchdog.Working
		if err := p.Member()(ctx); !errors.As(err, &working) {
			t.Errorf("%s: %v, want that it is at work", gauge, err)
		}
	}
}
