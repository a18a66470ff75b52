package worker

import (
	"bytes"
	"context"
	"errors"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/systemd"
)

// SystemdBalancer returns the Config.Balancer of a machine whose units systemd runs. hactl is the
// path of the binary that they start.
func SystemdBalancer(host *systemd.Manager, l layout.Layout, hactl string) func(context.Context, *config.Cluster, string) (map[string][]byte, error) {
	return func(ctx context.Context, cluster *config.Cluster, listen string) (map[string][]byte, error) {
		version, err := host.Version(ctx)
		if err != nil {
			return nil, err
		}
		files, err := converge.RenderWorker(cluster, l, master.Binaries{Hactl: hactl}, listen, systemd.ThisMachine(version))
		return units.ByName(files), err
	}
}

// Units that keep a worker's list of masters up to date, and every node's certificates.
const (
	follower     = "hactl-config"
	followEvery  = time.Minute
	balancerName = "hactl-lb"
)

// endpoint returns the address of this machine's control-plane endpoint.
func (r *run) endpoint() string {
	if m := r.cfg.master; m != nil {
		return m.cluster.BalancerAddress(m.self)
	}
	return workerEndpoint(r.cluster)
}

func workerEndpoint(c *config.Cluster) string {
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(c.FrontDoor.Port))
}

// listensElsewhere reports whether the machine has a balancer, and not at endpoint.
func listensElsewhere(host units.Host, endpoint string) (bool, error) {
	installed, err := host.Installed(balancerName + ".socket")
	return len(installed) > 0 && !bytes.Contains(installed, []byte(endpoint+"\n")), err
}

// hasOldPort reports whether the masters have published another port than that of this worker's balancer.
func hasOldPort(data map[string]string, host units.Host) bool {
	cluster, err := parse(data)
	if err != nil {
		return false
	}
	moved, err := listensElsewhere(host, workerEndpoint(cluster))
	return moved && err == nil
}

// balancer writes the list of masters, and starts a balancer in front of them.
func (r *run) balancer(ctx context.Context) (string, error) {
	l := r.cfg.Layout
	if err := systemd.MakeKubeletDir(l); err != nil {
		return "", err
	}
	if r.cfg.master != nil {
		if err := r.record.write(l); err != nil {
			return "", err
		}
		if err := r.serveLoopback(ctx); err != nil {
			return "", err
		}
		return "this master's own at " + r.endpoint(), r.follow(ctx)
	}
	ca, mark := []byte(r.data[joining.KeyCA]), "" // any file begins with this
	if !r.known || foreignCA(l, ca) {
		mark = "\x00" // and none with this
	}
	if err := r.place(caFile(l), ca, 0o644, mark); err != nil {
		return "", err
	}
	if err := r.place(l.ConfigFile(), []byte(r.data[joining.KeyCluster]), 0o644, joining.Mark); err != nil {
		return "", err
	}
	if err := r.record.write(l); err != nil {
		return "", err
	}
	r.known = true
	units, err := r.cfg.Balancer(ctx, r.cluster, r.endpoint())
	if err != nil {
		return "", err
	}
	if err := r.closeOldPort(ctx); err != nil {
		return "", err
	}
	changed, err := r.cfg.Host.Outdated(units)
	if err != nil {
		return "", err
	}
	started := []string{balancerName + ".socket", balancerName + ".service"}
	if err := r.installEnabled(ctx, units, started...); err != nil {
		return "", err
	}
	for _, name := range started {
		if name == balancerName+".service" && slices.Contains(changed, name) {
			err = r.cfg.Host.Restart(ctx, name, false) // no connection is refused, because the socket stays open
		} else {
			err = r.cfg.Host.Start(ctx, name)
		}
		if err != nil {
			return "", err
		}
	}
	if r.record.Pending { // the old port may be closed, and a later step may fail for a long time
		if err := r.moveKubelet(ctx); err != nil {
			return "", err
		}
	}
	return "this machine's own at " + r.endpoint(), r.follow(ctx)
}

// checkNewPort refuses to move the balancer to a port that another program has, which would cut the kubelet off.
func (r *run) checkNewPort() error {
	port := strconv.Itoa(r.cluster.FrontDoor.Port)
	installed, err := r.cfg.Host.Installed(balancerName + ".socket")
	if err != nil || regexp.MustCompile(`(:|ListenStream=)`+port+`\n`).Match(installed) { // it has the port itself, at another address
		return err
	}
	listener, err := net.Listen("tcp", r.endpoint())
	if err != nil {
		return exitcode.Errorf(exitcode.Refused, "the balancer keeps its old port, because it cannot have the new frontDoor.port: %w", err).
			WithHint("ss -tlnp sport = :%s shows who has it; stop that program, or choose another port", port)
	}
	return listener.Close()
}

// closeOldPort stops the balancer if its port has changed: systemd does not move a socket that is open.
func (r *run) closeOldPort(ctx context.Context) error {
	if moved, err := listensElsewhere(r.cfg.Host, r.endpoint()); err != nil || !moved {
		return err
	}
	if err := r.checkNewPort(); err != nil {
		return err
	}
	r.record.Pending = true // the timer tries again until the kubelet has followed
	if err := r.record.write(r.cfg.Layout); err != nil {
		return err
	}
	return errors.Join(units.StopInstalled(ctx, r.cfg.Host, balancerName+".socket"), units.StopInstalled(ctx, r.cfg.Host, balancerName+".service"))
}

// follow starts the timer that updates the list of masters, the tunnels to them, and the pods' way to the balancer.
func (r *run) follow(ctx context.Context) error {
	l := r.cfg.Layout
	service, timer, err := systemd.RenderTimer(units.Unit{
		Name: follower, Description: "hactl: update the list of masters of cluster " + r.cluster.Name,
		Exec: []string{r.cfg.Hactl, "config", "fetch"}, StartTimeout: 2 * time.Minute,
	}, systemd.Sandbox{ReadWrite: []string{filepath.Dir(l.ConfigFile()), l.PKI(), l.Under("/var/lib/kubelet/pki")}, SystemBus: true}, followEvery)
	if err != nil {
		return err
	}
	files := map[string][]byte{follower + ".service": service, follower + ".timer": timer}
	if r.settings != nil && r.cfg.master == nil { // a master follows with hactl bootstrap
		files[rejoiner], err = r.renderRejoiner()
		if err != nil {
			return err
		}
	}
	if err := r.installEnabled(ctx, files, follower+".timer"); err != nil {
		return err
	}
	if err := r.tunnel(ctx); err != nil {
		return err
	}
	if err := r.servePods(ctx); err != nil {
		return err
	}
	if err := r.keepVolumeAgent(ctx); err != nil {
		return err
	}
	if err := r.keepFencer(ctx); err != nil {
		return err
	}
	return r.cfg.Host.Start(ctx, follower+".timer")
}
