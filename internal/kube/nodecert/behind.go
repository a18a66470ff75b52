package nodecert

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/kube/apiclient"
)

// kubelet is where a node serves its certificate.
type kubelet struct{ node, address string }

func kubeletOf(n corev1.Node) kubelet {
	for _, kind := range []corev1.NodeAddressType{corev1.NodeInternalIP, corev1.NodeExternalIP, corev1.NodeHostName} { // in the order of the API servers
		for _, a := range n.Status.Addresses {
			if a.Type == kind {
				return kubelet{n.Name, net.JoinHostPort(a.Address, fmt.Sprint(n.Status.DaemonEndpoints.KubeletEndpoint.Port))}
			}
		}
	}
	return kubelet{node: n.Name}
}

// atOnce is how many kubelets are asked at the same time.
const atOnce = 100

// Behind lists the nodes whose kubelet does not use a certificate signed by ca, with the reason.
func Behind(ctx context.Context, api *apiclient.Client, ca *x509.Certificate) ([]string, error) {
	all, err := apiclient.ListTrimmed(ctx, api, apiclient.Nodes, nil, kubeletOf)
	if err != nil {
		return nil, err
	}
	why := make([]error, len(all))
	var g errgroup.Group
	g.SetLimit(atOnce)
	for i, k := range all {
		g.Go(func() error {
			why[i] = verifyIssuer(ctx, k.address, ca)
			return nil
		})
	}
	_ = g.Wait() // no func returns an error
	var behind []string
	for i, k := range all {
		if why[i] != nil {
			behind = append(behind, fmt.Sprintf("%s (%v)", k.node, why[i]))
		}
	}
	return behind, nil
}

// verifyIssuer returns an error unless the kubelet at address uses a certificate signed by ca.
func verifyIssuer(ctx context.Context, address string, ca *x509.Certificate) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	roots := x509.NewCertPool()
	roots.AddCert(ca)
	// Only the certificate's CA matters, not its names.
	d := tls.Dialer{Config: &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: true, VerifyConnection: func(cs tls.ConnectionState) error {
		if _, err := cs.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: roots}); err != nil {
			return errOld
		}
		return nil
	}}}
	conn, err := d.DialContext(ctx, "tcp", address)
	switch {
	case errors.Is(err, errOld):
		return errOld
	case err != nil:
		return fmt.Errorf("its kubelet is unreachable: %w", err)
	}
	return conn.Close()
}

var errOld = errors.New("its kubelet has certificates of the old CA")
