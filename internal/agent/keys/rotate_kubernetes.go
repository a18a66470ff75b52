package keys

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/pki/rotation"
)

// applyKubernetesCA returns an error while a process of this master uses other Kubernetes CAs than
// its files have. It also makes the CAs for pods and nodes be published: the controller manager
// publishes the former when it starts, and this agent the latter.
func (r *Rotations) applyKubernetesCA(ctx context.Context, o rotation.Spec) error {
	const file = "ca.crt"
	if o.Stage == rotation.Serve {
		r.Certificates.issueWith(r.Certificates.show)
	} else {
		r.Certificates.Ensure()
	}
	if err := r.Certificates.Check(ctx); err != nil {
		return err
	}
	singletons := []string{config.KubeControllerManager}
	if o.Stage != rotation.Trust {
		// Clients only check for new certificates of their own every few minutes. No server uses the new
		// CA before the next stage, so until then they need not know it.
		singletons = r.Singletons()
	}
	if err := r.restartStale(ctx, converge.Fresh{Singletons: singletons}, file, pki.SignerFile); err != nil {
		return err
	}
	if err := r.restartStale(ctx, converge.Fresh{Units: []string{master.APIServer}}, file); err != nil {
		return err
	}
	if err := r.checkStartedAfter(file); err != nil || r.IsSpare {
		return err
	}
	if err := r.checkServingCertificate(ctx); err != nil {
		return err
	}
	return r.Publish(ctx)
}

// checkServingCertificate returns an error while this master's API server uses another certificate
// than its file has. The API server checks when the file changes, or a minute later.
func (r *Rotations) checkServingCertificate(ctx context.Context) error {
	text, err := os.ReadFile(filepath.Join(r.Layout.PKI(), "apiserver.crt"))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	conn, err := (&tls.Dialer{Config: r.Probes.TLS}).DialContext(ctx, "tcp", r.Cluster.APIServerAddress(r.Self))
	if err != nil {
		return fmt.Errorf("kube-apiserver: %w", err)
	}
	defer conn.Close()
	shown := conn.(*tls.Conn).ConnectionState().PeerCertificates[0]
	if block, _ := pem.Decode(text); block == nil || !bytes.Equal(block.Bytes, shown.Raw) {
		return errors.New("kube-apiserver does not use its new certificate yet")
	}
	return nil
}

// checkSigner returns an error if this master's controller manager was configured by an older
// release, so that it signs with ca.crt: it would not start while that file contains two CAs.
func (r *Rotations) checkSigner(ctx context.Context) error {
	units, err := r.Manager.Units(ctx)
	if err != nil {
		return err
	}
	for _, u := range units {
		if u.Name != master.Podmaster+config.KubeControllerManager || u.MainPID == 0 {
			continue
		}
		args, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", u.MainPID))
		if err != nil {
			return err
		}
		if slices.ContainsFunc(bytes.Split(args, []byte{0}), func(arg []byte) bool {
			return string(arg) == "--cluster-signing-cert-file="+filepath.Join(r.Layout.PKI(), "ca.crt")
		}) {
			return errors.New("kube-controller-manager was configured by an older hactl: run hactl bootstrap on this master")
		}
	}
	return nil
}
