package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"

	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/programs"
)

// informer runs client-go's informer, as every controller has one, on the worker. The returned function
// ends it, and returns an error if a watch ended in a way that a controller would have logged.
func (p *plane) informer(ctx context.Context) (end func() error, err error) {
	w, err := p.Named(worker)
	if err != nil {
		return nil, err
	}
	dir, _, err := programs.Find(ctx, programs.KWOK)
	if err != nil {
		return nil, err
	}
	conf, err := p.Host(1).ReadFile(ctx, "/etc/kubernetes/super-admin.conf")
	if err != nil {
		return nil, err
	}
	conf = regexp.MustCompile(`( *)server: .*`).ReplaceAll(conf, []byte("${1}server: "+p.client.server+"\n${1}tls-server-name: "+pki.APIServerName))
	const program, kubeconfig = "/root/informer", "/root/informer.conf"
	if err := errors.Join(w.CopyTo(ctx, filepath.Join(dir, "informer"), program), w.WriteFile(ctx, kubeconfig, conf, 0o600)); err != nil {
		return nil, err
	}
	cmd, err := w.Command(ctx, program, "-strict", kubeconfig)
	if err != nil {
		return nil, err
	}
	ask, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	return func() error { return errors.Join(ask.Close(), cmd.Wait()) }, nil
}
