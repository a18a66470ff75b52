package keys

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/pki/rotation"
	"github.com/hactl/hactl/internal/units/process"
)

// errRestartAgent is returned while this agent itself still uses the old CA: it exits, and its
// supervisor starts it again.
var errRestartAgent = errors.New("hactl-agent starts again")

// applyEtcdCA returns an error while a process of this master uses older CAs of etcd than the file
// has, or a certificate of the old CA.
func (r *Rotations) applyEtcdCA(ctx context.Context, _ rotation.Spec) error {
	const file = "etcd/ca.crt"
	if err := r.renewCertificates(ctx); err != nil {
		return err
	}
	units := []string{master.Etcd, master.APIServer, master.VIP}
	for _, name := range r.Singletons() { // podmaster itself is a client of etcd
		units = append(units, master.Podmaster+name)
	}
	if err := r.restartStale(ctx, converge.Fresh{Units: units}, file); err != nil {
		return err
	}
	return r.checkStartedAfter(file)
}

// checkStartedAfter returns errRestartAgent if this agent started before the file changed.
func (r *Rotations) checkStartedAfter(file string) error {
	changed, err := r.lastChange([]string{file})
	if err != nil {
		return err
	}
	if began, err := process.Started(os.Getpid()); err != nil || !began.After(changed) {
		return errors.Join(errRestartAgent, err)
	}
	return nil
}

// applyFrontProxyCA is applyEtcdCA for the CA that authenticates our API servers to extension API
// servers.
func (r *Rotations) applyFrontProxyCA(ctx context.Context, _ rotation.Spec) error {
	const file = "front-proxy-ca.crt"
	if err := r.renewCertificates(ctx); err != nil {
		return err
	}
	if err := r.restartStale(ctx, converge.Fresh{Units: []string{master.APIServer}}, file); err != nil || r.IsSpare {
		return err
	}
	text, err := os.ReadFile(filepath.Join(r.Layout.PKI(), file))
	if err != nil {
		return err
	}
	k, err := pki.ReadKubeconfig(r.Layout.Kubeconfig("super-admin"))
	if err != nil {
		return err
	}
	client, err := k.HTTPClient()
	if err != nil {
		return err
	}
	defer client.CloseIdleConnections()
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	return kube.PublishFrontProxyCA(ctx, client, "https://"+r.Cluster.APIServerAddress(r.Self), text)
}

func (r *Rotations) renewCertificates(ctx context.Context) error {
	r.Certificates.Ensure()
	return r.Certificates.Check(ctx)
}
