package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"

	"github.com/coreos/go-systemd/v22/activation"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/lb"
	"github.com/hactl/hactl/internal/lb/handover"
	"github.com/hactl/hactl/internal/lb/listen"
)

// bind gets the sockets from a predecessor or from systemd, or opens new ones.
func (p *process) bind(ctx context.Context, o Options) error {
	inherited, from, err := p.inherit()
	if err != nil {
		return err
	}
	var metrics *os.File
	if o.Metrics != "" {
		if metrics, inherited, err = listen.Take(o.Metrics, inherited); err != nil {
			return err
		}
	}
	var virtual []*os.File // only systemd can listen at an address that another machine has now
	for _, address := range o.Virtual {
		var socket *os.File
		if socket, inherited, err = listen.Take(address, inherited); err != nil {
			return err
		}
		if socket == nil {
			p.log.Warn("the virtual IP is not served: systemd has passed no socket for it", "address", address, "try", "hactl bootstrap")
			continue
		}
		virtual = append(virtual, socket)
	}
	var loopback *os.File
	if o.Loopback != "" {
		if loopback, inherited, err = listen.Take(o.Loopback, inherited); err != nil {
			return err
		}
	}
	if len(o.Listen)+len(inherited) == 0 {
		return exitcode.Errorf(exitcode.Usage, "no address to listen on").WithHint("--listen IP:port, or --from-masters with --name of a master")
	}
	var unused []string
	if p.cfg.Listeners, unused, err = listen.Open(ctx, o.Listen, inherited); err != nil {
		return notListening(err)
	}
	p.cfg.Listeners = append(p.cfg.Listeners, virtual...)
	if loopback != nil {
		p.cfg.Listeners = append(p.cfg.Listeners, loopback)
	} else if o.Loopback != "" {
		files, _, err := listen.Open(ctx, []string{o.Loopback}, nil)
		if err != nil {
			p.log.Warn("this node's pods cannot reach the API at the loopback address", "err", err, "try", "free the port, then systemctl reload hactl-lb")
		}
		p.cfg.Listeners = append(p.cfg.Listeners, files...)
	}
	if len(inherited) > 0 {
		for _, address := range listen.IPv4Only(o.Listen, p.cfg.Listeners) {
			p.log.Warn("IPv6 is not served: the socket that was handed over is for IPv4 only", "listen", address, "from", from,
				"try", "ListenStream= with the port alone, or --listen 0.0.0.0:PORT if that is meant")
		}
	}
	for _, address := range unused {
		p.log.Warn("a socket is not served: it was handed over, but is not among the addresses to listen on", "address", address,
			"from", from, "listen", strings.Join(o.Listen, " "), "try", "the same addresses in ListenStream= of the socket unit and in --listen")
	}
	if o.Metrics != "" && metrics == nil {
		files, _, err := listen.Open(ctx, []string{o.Metrics}, nil)
		if err != nil {
			return notListening(err)
		}
		metrics = files[0]
	}
	return p.keepForSuccessor(metrics)
}

// notListening adds an exit code and a hint to the error for an address that cannot be used.
func notListening(err error) error {
	switch {
	case errors.Is(err, listen.ErrAddress):
		return exitcode.Errorf(exitcode.Usage, "--listen: %w", err).WithHint("--listen 0.0.0.0:6443, --listen :6443 or --listen unix:/run/lb.sock")
	case errors.Is(err, syscall.EADDRINUSE):
		return exitcode.Errorf(exitcode.Failed, "%w", err).
			WithHint("ss -ltnp shows who listens there; use another port or, to upgrade a running hactl lb, kill -USR2 its PID")
	}
	return err
}

// envHeld tells the successors of a balancer that systemd holds its sockets.
const envHeld = "HACTL_LB_HELD"

// inherit gets the sockets from a predecessor, or else from systemd, and says from which.
func (p *process) inherit() (sockets []*os.File, from string, err error) {
	sockets, ready, err := handover.Inherited()
	if err != nil {
		return nil, "", err
	}
	if ready == nil {
		sockets = activation.Files(true)
		if len(sockets) > 0 {
			err = os.Setenv(envHeld, "1")
		}
		p.cfg.Held = len(sockets) > 0
		return sockets, "systemd", err
	}
	p.cfg.Held = os.Getenv(envHeld) != ""
	p.cfg.Successor = true
	p.cfg.Drained, p.cfg.Starting = lb.InheritedDrains(), lb.InheritedStarts()
	p.cfg.Notify = func(state string) {
		if state == "READY=1" {
			ready()
		}
		notifySystemd(state)
	}
	return sockets, "the predecessor", nil
}

// keepForSuccessor duplicates the sockets, since the balancer closes its own.
func (p *process) keepForSuccessor(metrics *os.File) error {
	for _, f := range p.cfg.Listeners {
		fd, err := listen.Dup(f)
		if err != nil {
			return fmt.Errorf("keep a socket for a successor: %w", err)
		}
		p.sockets = append(p.sockets, os.NewFile(uintptr(fd), f.Name()))
	}
	if metrics == nil {
		return nil
	}
	ln, err := net.FileListener(metrics)
	if err != nil {
		return fmt.Errorf("listen for metrics: %w", err)
	}
	p.metrics = ln
	p.sockets = append(p.sockets, metrics)
	return nil
}

func (p *process) close() {
	for _, f := range p.sockets {
		_ = f.Close()
	}
}
