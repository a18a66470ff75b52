package rotate

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/ops/connect"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/pki/rotation"
	"github.com/hactl/hactl/internal/pki/token"
)

// requestTime limits a few requests to etcd, the API or the agents.
const requestTime = 30 * time.Second

// gossipKey replaces the gossip key and the backups' key. They change together, because each reveals the other:
// backups contain the gossip key, and that decrypts the backups' key in etcd. So the new ones are encrypted for each of the
// agents, whose own keys no former master has had.
func gossipKey(ctx context.Context, agents map[string]*x509.Certificate) key {
	return key{
		what: rotation.Gossip, afresh: true,
		done:  "only the new gossip key is accepted, and new backups need the new key: save it now with hactl backup key",
		begin: func(r *session) (rotation.Spec, error) { return beginGossip(ctx, r, agents) },
		renew: func(ctx context.Context, r *session, o rotation.Spec) (string, error) {
			if err := r.usesGossipKey(o.KeyID); err != nil {
				return "", err
			}
			return "", reseal(ctx, r)
		},
	}
}

func beginGossip(ctx context.Context, r *session, agents map[string]*x509.Certificate) (o rotation.Spec, err error) {
	book, err := ledger.New(r.etcd, r.key, r.cluster.Name)
	if err != nil {
		return o, err
	}
	old, err := job.KeepRecoveryKey(ctx, book, r.Layout)
	if err != nil {
		return o, err
	}
	var keys rotation.Handover
	if keys.Recovery, err = backup.NewRecoveryKey(r.cluster.Name); err != nil {
		return o, err
	}
	keys.Recovery = backup.WithFormerKeys(keys.Recovery, old)
	if keys.Gossip, err = pki.ParseGossipKey(pki.NewGossipKey()); err != nil {
		return o, err
	}
	text, err := json.Marshal(keys)
	if err != nil {
		return o, err
	}
	o = rotation.Begin(nil, nil, nil, nil)
	o.KeyID, o.Handovers = pki.KeyID(keys.Gossip), map[string][]byte{}
	for name, cert := range agents {
		if o.Handovers[name], err = pki.SealFor(cert, text); err != nil {
			return o, err
		}
	}
	return o, nil
}

// reseal encrypts hactl's records in etcd with the new gossip key, and revokes the tokens that the old keys may have revealed.
func reseal(ctx context.Context, r *session) error {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	recovery, err := job.ReadRecoveryKey(r.Layout)
	if err != nil {
		return err
	}
	book, err := ledger.New(r.etcd, r.key, r.cluster.Name)
	if err != nil {
		return err
	}
	all, err := addons.NewStore(r.etcd, r.key)
	if err != nil {
		return err
	}
	return errors.Join(book.ReplaceRecoveryKey(ctx, recovery), all.Reseal(ctx), revokeTokens(ctx, r))
}

// usesGossipKey reads the gossip keys again, and returns an error unless this machine encrypts with the one that has this ID.
func (r *session) usesGossipKey(id string) error {
	ring, err := r.pki.ReadKeyring()
	if err != nil {
		return err
	}
	if pki.KeyID(ring.Active[0]) != id {
		return errors.New("this machine does not have the new gossip key: run the command on a master")
	}
	r.key = ring.Joined()
	return nil
}

// prepareGossip revokes the tokens, and makes hactl status ask for the backups' key, even if the rotation is then interrupted.
func prepareGossip(ctx context.Context, r *session) error {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	book, err := ledger.New(r.etcd, r.key, r.cluster.Name)
	if err != nil {
		return err
	}
	return errors.Join(revokeTokens(ctx, r), book.Update(ctx, func(s *ledger.State) { s.KeyTaken = time.Time{} }))
}

// revokeTokens revokes the control-plane join token, which would fetch the new keys, and every bootstrap token: those
// that hactl has not created open the API, too.
func revokeTokens(ctx context.Context, r *session) error {
	join, err := token.New(r.etcd, r.key, r.cluster.Name)
	if err == nil {
		err = join.Put(ctx, token.Spec{At: time.Now().UTC(), By: r.self})
	}
	if err != nil {
		return err
	}
	api, err := connect.API(r.Layout)
	if err != nil {
		return err
	}
	defer api.Close()
	return api.Do(ctx, http.MethodDelete, apiclient.Secrets.System().With("fieldSelector=type%3D"+string(corev1.SecretTypeBootstrapToken)), nil, nil)
}

// agents returns the certificate that each master's agent presents at its configured address. A record in etcd
// would not do, because a former master can write there.
func (r *session) agents(ctx context.Context) (map[string]*x509.Certificate, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	files := pki.FilesIn(filepath.Join(r.Layout.PKI(), "hactl"), "admin")
	files.CA, files.Organization = filepath.Join(r.Layout.PKI(), "etcd", "ca.crt"), pki.OrgMasters
	conf, err := pki.ClientTLS(files)
	if err != nil {
		return nil, err
	}
	agents := map[string]*x509.Certificate{}
	for _, m := range r.cluster.Masters {
		conn, err := (&tls.Dialer{Config: conf}).DialContext(ctx, "tcp", r.cluster.AgentAddress(m))
		if err != nil {
			return nil, fmt.Errorf("ask the agent of %s for its certificate: %w", m.Name, err)
		}
		agents[m.Name] = conn.(*tls.Conn).ConnectionState().PeerCertificates[0]
		_ = conn.Close()
	}
	return agents, nil
}
