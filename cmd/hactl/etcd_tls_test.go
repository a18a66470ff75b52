package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
)

// etcd's own flags are used if given. The program then starts again with flags for the others,
// after which none is missing.
func TestEtcdTLSFlags(t *testing.T) {
	run := func(args []string) (cfg etcdconf.Config, untold []string, err error) {
		cfg.ServerTLS = etcdconf.TLSFiles{Cert: "/server.crt", Key: "/server.key", CA: "/ca.crt"}
		cfg.PeerTLS = etcdconf.TLSFiles{Cert: "/peer.crt", Key: "/peer.key", CA: "/ca.crt"}
		app := &cli.App{Flags: etcdTLSFlags(), Action: func(c *cli.Context) error {
			if err := takeEtcdTLS(c, &cfg); err != nil {
				return err
			}
			untold = untoldTLS(c, &cfg)
			return nil
		}}
		err = app.Run(append([]string{"run"}, args...))
		return cfg, untold, err
	}
	given := []string{"--key-file=/own.key", "--peer-trusted-ca-file=/own.crt", "--client-cert-auth"}
	cfg, untold, err := run(given)
	want := []string{"--cert-file=/server.crt", "--trusted-ca-file=/ca.crt", "--peer-cert-file=/peer.crt", "--peer-key-file=/peer.key", "--peer-client-cert-auth=true"}
	if err != nil || cfg.ServerTLS.Key != "/own.key" || cfg.PeerTLS.CA != "/own.crt" || !slices.Equal(untold, want) {
		t.Errorf("%+v, %v, %v", cfg, untold, err)
	}
	again, untold, err := run(append(given, untold...))
	if err != nil || len(untold) > 0 || again.ServerTLS != cfg.ServerTLS || again.PeerTLS != cfg.PeerTLS {
		t.Errorf("started again: %+v, %v, %v", again, untold, err)
	}
	for _, flag := range etcdAlways {
		if _, _, err := run([]string{"--" + flag + "=false"}); exitcode.Of(err) != exitcode.Usage || !strings.Contains(err.Error(), "with a certificate") {
			t.Errorf("--%s=false: %v", flag, err)
		}
	}
}
