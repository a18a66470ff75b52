//go:build faults

package vip

import (
	"context"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"net/url"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.etcd.io/etcd/server/v3/embed"
	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/vip"
)

// roleEnv says what this process is: "test", or "PART NAME ROOT" for a part of a master.
const roleEnv = "HACTL_VIP_TEST_ROLE"

func TestMain(m *testing.M) {
	var err error
	switch role := strings.SplitN(os.Getenv(roleEnv), " ", 3); role[0] {
	case "test":
		_ = flag.Set("test.parallel", "2") // they mostly wait, but each starts nine processes
		if os.Getenv("HACTL_FAULT_LONG") == "" {
			_ = flag.Set("test.run", "^(TestTheKernelRemovesIt|TestAForeignOwnerIsNamed)$") // unless -run names others
		}
		os.Exit(m.Run())
	case "":
		err = again()
	default:
		err = runPart(role[0], role[1], layout.Layout{Root: role[2]})
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// again runs this program in namespaces of its own, with which everything ends.
func again() error {
	unshare, err := exec.LookPath("unshare")
	if err != nil {
		return err
	}
	args := []string{unshare, "--net", "--pid", "--fork", "--kill-child", "--mount-proc"}
	if os.Getuid() != 0 {
		args = append(args, "--map-root-user")
	}
	return syscall.Exec(unshare, append(args, os.Args...), append(os.Environ(), roleEnv+"=test"))
}

func runPart(part, name string, l layout.Layout) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	c, err := config.Load(l)
	if err != nil {
		return err
	}
	self, _ := c.MasterByName(name)
	log := slog.New(slog.NewTextHandler(os.Stderr, nil)).With("master", name, "unit", part)
	switch part {
	case "etcd":
		return runEtcd(ctx, c, self, l)
	case "lb":
		return runBalancer(ctx, c, self, l, log)
	}
	return vip.RunUnit(ctx, c, self, l, log)
}

func runEtcd(ctx context.Context, c *config.Cluster, self config.Master, l layout.Layout) error {
	cfg := embed.NewConfig()
	cfg.Name, cfg.Dir, cfg.UnsafeNoFsync, cfg.LogLevel = self.Name, l.EtcdData(), true, "fatal"
	cfg.TickMs, cfg.ElectionMs = 50, 500
	cfg.ListenClientUrls = []url.URL{{Scheme: "https", Host: self.Address + ":2379"}}
	cfg.ListenPeerUrls = []url.URL{{Scheme: "http", Host: self.Address + ":2380"}}
	cfg.AdvertiseClientUrls, cfg.AdvertisePeerUrls = cfg.ListenClientUrls, cfg.ListenPeerUrls
	cfg.ClientTLSInfo = transport.TLSInfo{CertFile: filepath.Join(l.PKI(), "etcd/ca.crt"), KeyFile: filepath.Join(l.PKI(), "etcd/healthcheck-client.key")}
	var members []string
	for _, m := range c.Masters {
		members = append(members, m.Name+"=http://"+m.Address+":2380")
	}
	cfg.InitialCluster = strings.Join(members, ",")
	if _, err := embed.StartEtcd(cfg); err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}

// runBalancer listens as the socket unit does.
func runBalancer(ctx context.Context, c *config.Cluster, self config.Master, l layout.Layout, log *slog.Logger) error {
	free := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) (err error) {
		failed := raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_FREEBIND, 1) })
		return errors.Join(failed, err)
	}}
	free.SetMultipathTCP(false)
	roots := x509.NewCertPool()
	ca, err := os.ReadFile(filepath.Join(l.PKI(), "etcd/ca.crt"))
	if err != nil {
		return err
	}
	roots.AppendCertsFromPEM(ca)
	var backends []lb.Backend
	for i, m := range c.Masters {
		backends = append(backends, lb.Backend{Name: m.Name, Address: fmt.Sprintf("%s.1:%d", m.Address[:strings.LastIndexByte(m.Address, '.')], firstAPIPort+i)})
	}
	cfg := lb.Config{
		Name: self.Name, Source: lb.Static(backends), Check: lb.Check{Roots: func() *x509.CertPool { return roots }},
		AdminSocket: l.LBAdminSocket(), Logger: log,
	}
	for _, address := range c.VirtualAddresses() {
		ln, err := free.Listen(ctx, "tcp", address)
		if err != nil {
			return err
		}
		f, err := ln.(*net.TCPListener).File()
		if err = errors.Join(err, ln.Close()); err != nil {
			return err
		}
		cfg.Listeners, cfg.Data.Virtual = append(cfg.Listeners, f), append(cfg.Data.Virtual, netip.MustParseAddrPort(address))
	}
	b, err := lb.New(cfg)
	if err != nil {
		return err
	}
	return b.Run(ctx)
}
