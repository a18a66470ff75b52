package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/coreos/go-systemd/v22/activation"
	sd "github.com/coreos/go-systemd/v22/daemon"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/base/health"
	"github.com/hactl/hactl/internal/base/linux"
	"github.com/hactl/hactl/internal/base/localnet"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/base/socketfile"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/egress"
)

// Master runs the proxy of self until ctx ends.
func Master(ctx context.Context, c *config.Cluster, self config.Master, l layout.Layout, log *slog.Logger) error {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	proxy, err := egress.NewProxy(egress.ProxyConfig{
		Ranges: c.TunnelRanges(), Nodes: l.TunnelNodesFile(), Registry: registry, Logger: log, Others: func() []string { return others(c, self, l) },
		Cert: filepath.Join(l.PKI(), "apiserver.crt"), Key: filepath.Join(l.PKI(), "apiserver.key"), CA: filepath.Join(l.PKI(), "ca.crt"),
	})
	if err != nil {
		return err
	}
	apiServer, err := socket(l.EgressSocket())
	if err != nil {
		return fmt.Errorf("listen for the API server: %w", err)
	}
	defer apiServer.Close()
	nodes, err := (&net.ListenConfig{Control: localnet.BeforeBind(freeBind)}).Listen(ctx, "tcp", c.TunnelAddress(self))
	if err != nil {
		return fmt.Errorf("listen for nodes: %w", err)
	}
	defer nodes.Close()
	var all sync.WaitGroup
	defer all.Wait()
	all.Go(func() { notify(ctx, log, func() string { return fmt.Sprintf("%d tunnels", proxy.Tunnels()) }) })
	all.Go(func() {
		ln, err := net.Listen("tcp", self.EgressMetricsAddress())
		if err == nil {
			err = health.Serve(ctx, ln, health.Endpoints{Gatherer: registry})
		}
		if err != nil {
			log.Warn("there are no metrics", "err", err)
		}
	})
	proxy.Run(ctx, apiServer, nodes)
	return nil
}

// others returns where the other masters accept tunnels. The proxy is not restarted when they change.
func others(c *config.Cluster, self config.Master, l layout.Layout) (addresses []string) {
	if now, err := config.Load(l); err == nil {
		c = now
	}
	for _, m := range c.OtherMasters(self.Name) {
		addresses = append(addresses, c.TunnelAddress(m))
	}
	return addresses
}

// Node runs a node's tunnels until ctx ends.
func Node(ctx context.Context, l layout.Layout, log *slog.Logger) {
	var all sync.WaitGroup
	defer all.Wait()
	all.Go(func() { notify(ctx, log, func() string { return "" }) })
	(&egress.Tunnels{
		Settings: l.TunnelFile(), Logger: log,
		Cert: l.Under("/var/lib/kubelet/pki/kubelet-client-current.pem"), CA: filepath.Join(l.PKI(), "ca.crt"),
	}).Run(ctx)
}

// socket returns the listener that systemd keeps open across restarts, or else a new one at path.
func socket(path string) (*net.UnixListener, error) {
	passed, err := activation.Listeners()
	if err != nil {
		return nil, err
	}
	if len(passed) > 0 {
		if ln, ok := passed[0].(*net.UnixListener); ok {
			return ln, nil
		}
		return nil, errors.New("systemd has passed something else than a Unix socket")
	}
	if err := socketfile.RemoveUnused(path); err != nil {
		return nil, err
	}
	ln, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, 0o600); err != nil {
		return nil, errors.Join(err, ln.Close())
	}
	return ln, nil
}

// freeBind lets the proxy start before the machine has its address.
func freeBind(fd int) error { return unix.SetsockoptInt(fd, unix.IPPROTO_IP, linux.IP_FREEBIND, 1) }

// notify tells the supervisor that the process is ready, and then that it is alive, for as long as
// status returns.
func notify(ctx context.Context, log *slog.Logger, status func() string) {
	limit, err := sd.SdWatchdogEnabled(false)
	if err != nil || limit == 0 {
		limit = time.Minute
	}
	ready := "READY=1\n" // only once, since systemd announces each on the bus
	for range sleep.Rounds(ctx, limit/4) {
		if _, err := sd.SdNotify(false, ready+"WATCHDOG=1\nSTATUS="+status()); err != nil {
			log.Warn("the supervisor could not be notified", "err", err)
		} else {
			ready = ""
		}
	}
}
