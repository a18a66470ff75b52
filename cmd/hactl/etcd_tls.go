package main

import (
	"os"
	"slices"
	"syscall"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/lb/handover"
)

// etcdFiles are etcd's own flags for TLS files. By default they are the master's.
var etcdFiles = []struct {
	flag, usage string
	of          func(*etcdconf.Config) *string
}{
	{"cert-file", "certificate for clients", func(c *etcdconf.Config) *string { return &c.ServerTLS.Cert }},
	{"key-file", "its key", func(c *etcdconf.Config) *string { return &c.ServerTLS.Key }},
	{"trusted-ca-file", "CA of the clients' certificates", func(c *etcdconf.Config) *string { return &c.ServerTLS.CA }},
	{"peer-cert-file", "certificate for the other members", func(c *etcdconf.Config) *string { return &c.PeerTLS.Cert }},
	{"peer-key-file", "its key", func(c *etcdconf.Config) *string { return &c.PeerTLS.Key }},
	{"peer-trusted-ca-file", "CA of the other members' certificates", func(c *etcdconf.Config) *string { return &c.PeerTLS.CA }},
}

// etcdAlways are flags of etcd's that are always true here.
var etcdAlways = []string{"client-cert-auth", "peer-client-cert-auth"}

func etcdTLSFlags() []cli.Flag {
	var flags []cli.Flag
	for _, f := range etcdFiles {
		flags = append(flags, &cli.StringFlag{Name: f.flag, EnvVars: []string{flagEnv("etcd-" + f.flag)}, TakesFile: true,
			Usage: "`FILE`: " + f.usage + "; default: the master's"})
	}
	for _, name := range etcdAlways {
		flags = append(flags, &cli.BoolFlag{Name: name, Value: true, EnvVars: []string{flagEnv("etcd-" + name)}, Usage: "require client certificates; always on"})
	}
	return flags
}

// takeEtcdTLS applies the flags that were given.
func takeEtcdTLS(c *cli.Context, cfg *etcdconf.Config) error {
	for _, name := range etcdAlways {
		if !c.Bool(name) {
			return exitcode.Errorf(exitcode.Usage, "--%s=false: hactl's members only talk to clients with a certificate", name).WithHint("leave it out")
		}
	}
	for _, f := range etcdFiles {
		if c.IsSet(f.flag) {
			*f.of(cfg) = c.String(f.flag)
		}
	}
	return nil
}

// untoldTLS returns the flags for the settings that apply although they were not given.
func untoldTLS(c *cli.Context, cfg *etcdconf.Config) []string {
	var args []string
	for _, f := range etcdFiles {
		if !c.IsSet(f.flag) {
			args = append(args, "--"+f.flag+"="+*f.of(cfg))
		}
	}
	for _, name := range etcdAlways {
		if !c.IsSet(name) {
			args = append(args, "--"+name+"=true")
		}
	}
	return args
}

// startAgainWith executes this program again with further arguments, in the same process, so that
// the process list shows auditors and their tools the settings that apply. The arguments are not
// in the unit because an older hactl, put back in a hurry, would not start with flags that it
// does not know. It returns only if there are no arguments, or with an error.
func startAgainWith(args []string) error {
	if len(args) == 0 {
		return nil
	}
	program, err := handover.Program()
	if err != nil {
		return err
	}
	return syscall.Exec(program, append(slices.Clone(os.Args), args...), os.Environ())
}
