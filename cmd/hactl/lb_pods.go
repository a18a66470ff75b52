package main

import (
	"net/netip"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/lb/pods"
)

func lbPodsCommand(e *env) *cli.Command {
	return &cli.Command{
		Name:  "pods",
		Usage: "lead this node's pods through its balancer, and filter VXLAN (the unit hactl-pods runs this)",
		Flags: append([]cli.Flag{
			rootFlag(),
			adminFlag(),
			envStringOr("service", "10.96.0.1:443", "`IP:PORT` of the kubernetes Service; none: leave it to the service proxy"),
			envStringOr("balancer", "127.0.0.1:6443", "`IP:PORT` where the balancer listens"),
			&cli.StringSliceFlag{Name: "from", EnvVars: []string{"HACTL_POD_RANGE"},
				Usage: "a `RANGE` of pods' addresses; without one, only the host's network is served"},
			&cli.BoolFlag{Name: "filter-vxlan", Usage: "let only the cluster's nodes send VXLAN to flannel's devices"},
		}, logFlags()...),
		Action: func(c *cli.Context) error {
			cfg, err := podsConfig(c, e)
			if err == nil {
				pods.Run(c.Context, cfg)
			}
			return err
		},
	}
}

func podsConfig(c *cli.Context, e *env) (cfg pods.Config, err error) {
	wrong := func(flag, value, want string) error {
		return exitcode.Errorf(exitcode.Usage, "--%s %q: want %s", flag, value, want).
			WithHint("hactl lb pods --service 10.96.0.1:443 --balancer 127.0.0.1:6443 --from 10.244.0.0/16")
	}
	if c.Bool("filter-vxlan") {
		cfg.VXLANSenders = layoutOf(c).VXLANSendersFile()
	}
	onlyFilters := c.Bool("filter-vxlan") && c.String("service") == "none"
	if cfg.Service, err = netip.ParseAddrPort(c.String("service")); err != nil && !onlyFilters {
		return cfg, wrong("service", c.String("service"), "IP:PORT, or none with --filter-vxlan")
	}
	if cfg.To, err = netip.ParseAddrPort(c.String("balancer")); err != nil || cfg.To == cfg.Service {
		return cfg, wrong("balancer", c.String("balancer"), "another IP:PORT than the Service's")
	}
	for _, text := range c.StringSlice("from") {
		p, err := netip.ParsePrefix(text)
		if err != nil {
			return cfg, wrong("from", text, "a range of addresses")
		}
		cfg.From = append(cfg.From, p)
	}
	if cfg.Admin, err = lbClient(c); err != nil {
		return cfg, err
	}
	cfg.Logger, err = loggerOf(c, e)
	return cfg, err
}
