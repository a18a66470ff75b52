package worker

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/joining"
	"github.com/hactl/hactl/internal/kube/nodecert"
	"github.com/hactl/hactl/internal/lb/pods"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/internal/units"
)

func caFile(l layout.Layout) string { return filepath.Join(l.PKI(), "ca.crt") }

// credential is how this machine authenticates to the API: with its certificate as a node or,
// until it has one, with the token.
type credential struct {
	apiclient.Config
	servers []string // HOST:PORT of servers that lead to the API
}

// errNotNode is returned, wrapped, if this machine has no certificate as a node.
var errNotNode = errors.New("this machine has no certificate as a node")

// credentialOf returns the credential in one of this machine's kubeconfigs. It uses the API servers' own
// addresses, so that it needs no balancer.
func credentialOf(l layout.Layout, user string) (credential, error) {
	k, err := pki.ReadKubeconfig(l.Kubeconfig(user))
	if err != nil {
		return credential{}, err
	}
	c := credential{Config: apiclient.Config{CA: k.CA, Cert: k.Cert, Key: k.Key}}
	if cluster, err := config.Load(l); err == nil {
		for _, m := range cluster.Masters {
			c.servers = append(c.servers, cluster.APIServerAddress(m))
		}
	}
	if u, err := url.Parse(k.Server); err == nil {
		c.servers = append(c.servers, u.Host)
	}
	return c, nil
}

// asNode returns the credential of this machine's kubelet, if it is valid.
func asNode(l layout.Layout) (credential, error) {
	c, err := credentialOf(l, "kubelet")
	if err != nil {
		return credential{}, fmt.Errorf("%w: %w", errNotNode, err)
	}
	pair, err := tls.X509KeyPair(c.Cert, c.Key)
	if err != nil {
		return credential{}, fmt.Errorf("%w: %w", errNotNode, err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(c.CA)
	if _, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}); err != nil {
		return credential{}, fmt.Errorf("%w that is valid: %w", errNotNode, err)
	}
	return c, nil
}

func withToken(t *joining.Ticket) credential {
	return credential{apiclient.Config{CA: t.CA, Token: t.Token}, t.Servers}
}

// tryFor is how long one of several servers may take to answer.
const tryFor = 3 * time.Second

// lastTryFor replaces it for the last server, since no other is left to try.
const lastTryFor = 10 * time.Second

// ask connects to the first server that answers, and reads what the masters have published for
// nodes. The caller closes the client.
func (c credential) ask(ctx context.Context) (*apiclient.Client, map[string]string, error) {
	var errs []error
	for i, server := range c.servers {
		cfg := c.Config
		cfg.Server, cfg.ServerName = "https://"+server, pki.APIServerName
		api, err := apiclient.New(cfg)
		if err != nil {
			return nil, nil, err
		}
		var m corev1.ConfigMap
		limit := tryFor
		if i == len(c.servers)-1 {
			limit = lastTryFor
		}
		short, cancel := context.WithTimeout(ctx, limit)
		err = api.Get(short, apiclient.ConfigMaps.System(), joining.ConfigMap, &m)
		cancel()
		if err == nil {
			return api, m.Data, nil
		}
		api.Close()
		errs = append(errs, fmt.Errorf("%s: %w", server, err))
		if apiclient.Is(err, http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound) {
			break // the others would give the same answer
		}
	}
	return nil, nil, errors.Join(errs...)
}

// Fetch updates this worker's list of masters, which its balancer uses, and returns the files
// that changed. It applies changes of the nodes' settings, and tells the masters if hactl-pods does not
// work. While the cluster's CA is being replaced, it also updates the kubelet's
// certificates; it does that on masters, too, but leaves their other files alone. A dry run
// returns the files that would change, and leaves the kubelet alone.
func Fetch(ctx context.Context, l layout.Layout, host units.Host, dryRun bool) (changed []string, err error) {
	r, err := Read(l)
	if err != nil {
		return nil, exitcode.Errorf(exitcode.Usage, "hactl has not set up this machine as a worker").WithHint("hactl join --worker")
	}
	c, err := asNode(l)
	if err != nil {
		return nil, err
	}
	api, data, err := c.ask(ctx)
	if err != nil {
		return nil, exitcode.Errorf(exitcode.Unreachable, "%w", err)
	}
	defer api.Close()
	if !r.Master {
		if changed, err = c.keep(ctx, l, data, dryRun); err != nil {
			return changed, err
		}
	}
	files := map[string]string{l.TunnelFile(): data[joining.KeyTunnel]}
	if senders := data[joining.KeySenders]; senders != "" { // an older master deletes the key
		files[l.VXLANSendersFile()] = senders
	}
	for _, file := range slices.Sorted(maps.Keys(files)) {
		switch differs, err := keepSettings(file, files[file], dryRun); {
		case err != nil:
			return changed, err
		case differs:
			changed = append(changed, file)
		}
	}
	if dryRun {
		return changed, nil
	}
	if err := followCA(ctx, l, api, data[joining.KeySigner], host); err != nil {
		return changed, exitcode.Errorf(exitcode.Failed, "the kubelet cannot switch to the cluster's new CA: %w", err).
			WithHint("hactl join --worker, without a token, if this machine joined with an earlier hactl")
	}
	r.Pending = r.Pending || wasDeleted(ctx, api, r.Node, r.Settings)
	if err := followSettings(ctx, r, data, host); err != nil || r.Settings == nil {
		return changed, err
	}
	if r, err = Read(l); err != nil { // with the settings that were just applied
		return changed, err
	}
	if err := joining.TellPodAccess(ctx, api, r.Node, podsFault(ctx, r, host) != ""); err != nil || !r.Settings.FilterVXLAN {
		return changed, err
	}
	sources, _ := pods.VXLANSources() // the next run reads them again
	return changed, restartStrayFlannel(ctx, api, r.Node, sources)
}

// followCA makes the kubelet use certificates of the current CA, and trust all CAs that the
// masters trust.
func followCA(ctx context.Context, l layout.Layout, api *apiclient.Client, signer string, all units.Host) error {
	block, _ := pem.Decode([]byte(signer))
	if block == nil {
		return nil // the masters run a release that cannot replace the CA
	}
	ca, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return err
	}
	dir := l.Under("/var/lib/kubelet/pki")
	if err := nodecert.Renew(ctx, api, dir, ca); err != nil {
		return err
	}
	s, err := all.State(ctx, kubeletUnit)
	if err != nil || s.Active == units.Inactive || !changedSince(s.Since, append(nodecert.Renewed(dir), caFile(l))...) {
		return err
	}
	return all.Restart(ctx, kubeletUnit, false) // its pods keep running
}

// keep writes the files from the masters that differ. Whoever may write ConfigMaps in kube-system
// can forge them, so it refuses foreign CAs, and files that would cut this machine off.
func (c credential) keep(ctx context.Context, l layout.Layout, data map[string]string, dryRun bool) (changed []string, err error) {
	cluster, err := parse(data)
	if err != nil {
		return nil, err
	}
	if err := checkCA(c.CA, data, true); err != nil {
		return nil, err
	}
	for _, f := range []struct{ path, text string }{{caFile(l), data[joining.KeyCA]}, {l.ConfigFile(), data[joining.KeyCluster]}} {
		if have, err := os.ReadFile(f.path); err == nil && string(have) == f.text {
			continue
		}
		if err := c.try(ctx, cluster, []byte(data[joining.KeyCA])); err != nil {
			return changed, err
		}
		if dryRun {
			changed = append(changed, f.path)
			continue
		}
		if f.path == caFile(l) && foreignCA(l, []byte(f.text)) {
			if err := atomicfile.KeepCopy(f.path); err != nil {
				return changed, err
			}
		}
		if err := atomicfile.MkdirWrite(f.path, []byte(f.text), 0o644, 0o755); err != nil {
			return changed, err
		}
		changed = append(changed, f.path)
	}
	return changed, nil
}

// foreignCA reports whether the CA file has something that the masters have not published, now or
// during a rotation.
func foreignCA(l layout.Layout, published []byte) bool {
	have, err := os.ReadFile(caFile(l))
	return err == nil && !pki.Related(have, published)
}

// checkCA refuses published CAs that do not descend from the trusted ones.
func checkCA(trusted []byte, data map[string]string, joined bool) error {
	if err := pki.CheckSuccession(trusted, []byte(data[joining.KeyCA])); err != nil {
		join := "hactl join --worker TOKEN"
		if joined { // a node takes the token of an unrelated CA for another cluster's
			join = "hactl reset, which stops this node's pods; then " + join
		}
		return exitcode.Errorf(exitcode.Refused, "ConfigMap kube-system/%s may be forged: %w", joining.ConfigMap, err).
			WithHint("if the masters do have a new CA: hactl token create --worker, on a master; then %s", join)
	}
	return nil
}

// try returns an error unless one of the cluster's masters answers, with a certificate of ca.
func (c credential) try(ctx context.Context, cluster *config.Cluster, ca []byte) error {
	c.CA, c.servers = ca, nil
	for _, m := range cluster.Masters {
		c.servers = append(c.servers, cluster.APIServerAddress(m))
	}
	api, _, err := c.ask(ctx)
	if err != nil {
		return exitcode.Errorf(exitcode.Unreachable,
			"the masters and CAs in ConfigMap kube-system/%s do not lead to the cluster, so the old ones stay: %w", joining.ConfigMap, err)
	}
	api.Close()
	return nil
}

// parse reads what the masters have published.
func parse(data map[string]string) (*config.Cluster, error) {
	c, err := config.Parse("the masters' "+joining.KeyCluster, []byte(data[joining.KeyCluster]))
	if err == nil && !x509.NewCertPool().AppendCertsFromPEM([]byte(data[joining.KeyCA])) {
		err = errors.New("the masters have published no CA")
	}
	return c, err
}

// askCluster gets everything that this machine needs from the cluster.
func (r *run) askCluster(ctx context.Context) (string, error) {
	who, err := asNode(r.cfg.Layout)
	joined := err == nil
	if joined && r.cfg.Ticket != nil && !sameCA(who.CA, r.cfg.Ticket.CA) && !pki.SameCAs(who.CA, r.cfg.Ticket.CA) {
		return "", exitcode.Errorf(exitcode.Refused, "this machine is a node of another cluster").
			WithHint("to leave that cluster: hactl reset; then run the same command again")
	}
	if !joined {
		if r.cfg.Ticket == nil {
			return "", exitcode.Errorf(exitcode.Usage, "a worker's token is needed: %w", err).
				WithHint("hactl token create --worker, on a master; then hactl join --worker TOKEN")
		}
		who = withToken(r.cfg.Ticket)
	} else if r.cfg.Ticket != nil { // all masters that this machine knows may have been replaced by others
		who.servers = slices.Concat(r.cfg.Ticket.Servers, who.servers)
	}
	var api *apiclient.Client
	var data map[string]string
	err = r.until(ctx, "hactl status, on a master; then run the same command again to continue", func(ctx context.Context) (string, error) {
		var err error
		api, data, err = who.ask(ctx)
		switch {
		case apiclient.Is(err, http.StatusUnauthorized) && !joined && r.cfg.ownToken != "":
			return "an API server does not know this master's new token yet", nil // each has its own cache
		case apiclient.Is(err, http.StatusUnauthorized):
			return "", exitcode.Errorf(exitcode.Refused, "the cluster does not take the token: it expired or was revoked").WithReason(exitcode.TokenRefused).
				WithHint("hactl token create --worker, on a master")
		case apiclient.Is(err, http.StatusNotFound):
			return "the masters have not published anything for nodes yet (do all of them run this release?)", nil
		case err != nil && ctx.Err() == nil:
			return "no master answers: " + strings.ReplaceAll(err.Error(), "\n", "; "), nil
		case err != nil:
			return "no master answers", nil
		}
		return "", nil
	})
	if err != nil {
		return "", err
	}
	defer api.Close()
	if r.cluster, err = parse(data); err != nil {
		return "", err
	}
	trusted := who.CA
	if r.cfg.Ticket != nil {
		trusted = slices.Concat(trusted, []byte("\n"), r.cfg.Ticket.CA)
	}
	if r.cfg.master == nil { // a master keeps its own CA
		if err := checkCA(trusted, data, joined); err != nil {
			return "", err
		}
	}
	r.data = data
	if err := checkSkew(r.version, data[joining.KeyVersion]); err != nil {
		return "", err
	}
	if err := r.learn(); err != nil {
		return "", err
	}
	if !joined {
		if err := r.checkName(ctx, api); err != nil {
			return "", err
		}
	} else if r.settings != nil && apiclient.Is(api.Get(ctx, apiclient.Nodes, r.record.Node, nil), http.StatusNotFound) {
		r.restart = true // a kubelet only registers its node when it starts
		if !r.cfg.DryRun && wasDeleted(ctx, api, r.record.Node, r.settings) {
			if err := r.forgetSubnet(); err != nil {
				return "", err
			}
		}
	}
	var m corev1.ConfigMap
	if err := api.Get(ctx, apiclient.ConfigMaps.System(), joining.KubeletConfig, &m); err != nil {
		return "", fmt.Errorf("read the kubelets' settings: %w", err)
	}
	r.base = []byte(m.Data[joining.KeyKubelet])
	r.result.Cluster, r.record.Cluster = r.cluster.Name, r.cluster.Name
	return fmt.Sprintf("%s runs Kubernetes %s; this is node %s", r.cluster.Name, data[joining.KeyVersion], r.describe()), nil
}

// sameCA reports whether a and b have a certificate in common.
func sameCA(a, b []byte) bool {
	for line := range strings.SplitSeq(string(a), "-----END CERTIFICATE-----") {
		if cert := strings.TrimSpace(line); cert != "" && strings.Contains(string(b), cert) {
			return true
		}
	}
	return false
}

// checkName refuses a name that another node has.
func (r *run) checkName(ctx context.Context, api *apiclient.Client) error {
	var n node
	err := api.Get(ctx, apiclient.Nodes, r.record.Node, &n)
	if apiclient.Is(err, http.StatusNotFound) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("ask for node %s: %w", r.record.Node, err)
	}
	if _, master := n.Labels[joining.ControlPlane]; master && r.record.Configured {
		return nil // it is this master's own, from a backup or from before a reset
	}
	if ready, _ := n.ready(); ready && !r.expiredWithCA() {
		return exitcode.Errorf(exitcode.Refused, "the cluster has a node %s, which is ready: another machine", r.record.Node).WithReason(exitcode.NameInUse).
			WithHint("--name OTHER; or, if that node is a former installation of this machine: kubectl delete node %s", r.record.Node)
	}
	return nil
}

// expiredWithCA reports whether this machine was the node until the certificate of the ticket's CA expired. The node
// then still counts as ready for a while, because no controller could run.
func (r *run) expiredWithCA() bool {
	c, err := credentialOf(r.cfg.Layout, "kubelet")
	if err != nil || !pki.SameCAs(c.CA, r.cfg.Ticket.CA) {
		return false
	}
	block, _ := pem.Decode(c.CA)
	if ca, err := x509.ParseCertificate(block.Bytes); err != nil || time.Now().Before(ca.NotAfter) {
		return false
	}
	pair, err := tls.X509KeyPair(c.Cert, c.Key)
	return err == nil && pair.Leaf.Subject.CommonName == "system:node:"+r.record.Node
}
