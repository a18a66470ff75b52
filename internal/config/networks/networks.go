// Package networks keeps a running cluster's address ranges and domain from changing with cluster.yaml.
// Services, nodes and pods keep the addresses and names that they were given, so most changes would
// cut them off.
//
// Each master records the settings that it runs with. Preflight refuses a configuration that they
// cannot become, and the parts that read cluster.yaml without a command go on with the record. The record
// only counts while the master has the CA with which it was written, so that it does not outlive its
// cluster through a restore or its undo.
package networks

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
)

type record struct {
	CA            string `json:"ca"` // SHA-256 of ca.crt
	ServiceCIDR   string `json:"serviceCIDR"`
	ClusterCIDR   string `json:"clusterCIDR"`
	ClusterDomain string `json:"clusterDomain"`
}

// File is where the master's record is.
func File(l layout.Layout) string { return filepath.Join(l.State(), layout.NetworksName) }

func caHash(l layout.Layout) (string, error) {
	text, err := os.ReadFile(filepath.Join(l.PKI(), "ca.crt"))
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:]), err
}

// Record notes that the master runs with c. On a machine without a cluster it does nothing.
func Record(l layout.Layout, c *config.Cluster) error {
	k := c.Kubernetes
	ca, err := caHash(l)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	text, err := json.Marshal(record{ca, k.ServiceCIDR, k.ClusterCIDR, k.ClusterDomain})
	if err != nil {
		return err
	}
	if have, _ := os.ReadFile(File(l)); string(have) == string(text) { // if it cannot be read, it is replaced
		return nil
	}
	if err := os.MkdirAll(l.State(), 0o700); err != nil {
		return err
	}
	return atomicfile.Write(File(l), text, 0o600)
}

// recorded returns the settings that the master runs with; false if they are not known.
func recorded(l layout.Layout) (config.Kubernetes, bool) {
	r, err := jsonfile.Read[record](File(l))
	if err != nil {
		return config.Kubernetes{}, false
	}
	ca, err := caHash(l)
	k := config.Kubernetes{ServiceCIDR: r.ServiceCIDR, ClusterCIDR: r.ClusterCIDR, ClusterDomain: r.ClusterDomain}
	return k, err == nil && ca == r.CA && k.ServiceRanges() != nil && k.PodRanges() != nil
}

// Check returns the changes in c that the master's cluster cannot bear. They are only warnings for a
// configuration that earlier releases read, because those accepted them.
func Check(l layout.Layout, c *config.Cluster) (faults, warnings []*config.FieldError) {
	was, known := recorded(l)
	if !known {
		return nil, nil
	}
	all, now := changes(was, c), c.Kubernetes
	if c.APIVersion == config.V1Alpha1 && len(c.Addons.Enabled()) == 0 && !now.DualStack() && !was.DualStack() && now.ClusterDomain == was.ClusterDomain {
		return nil, all
	}
	return all, nil
}

// Load is config.Load, but if Check finds faults, the result has the ranges and the domain of the record.
func Load(l layout.Layout) (*config.Cluster, error) {
	c, err := config.Load(l)
	if err != nil {
		return nil, err
	}
	if faults, _ := Check(l, c); len(faults) > 0 {
		if was, known := recorded(l); known {
			k := &c.Kubernetes
			k.ServiceCIDR, k.ClusterCIDR, k.ClusterDomain = was.ServiceCIDR, was.ClusterCIDR, was.ClusterDomain
		}
	}
	return c, nil
}

// changes compares c with what a cluster runs with. A range may grow.
func changes(was config.Kubernetes, c *config.Cluster) (faults []*config.FieldError) {
	now := c.Kubernetes
	bad := func(field, value, old, why string) {
		faults = append(faults, &config.FieldError{Path: "kubernetes." + field, Value: value,
			Err: fmt.Errorf("the cluster runs with %s, and %s; write that again, or make a new cluster", old, why)})
	}
	oldIP, _ := was.ServiceIP() // both are valid
	newIP, _ := now.ServiceIP()
	if oldIP != newIP || !covers(now.ServiceRanges(), was.ServiceRanges()) {
		bad("serviceCIDR", now.ServiceCIDR, was.ServiceCIDR, "its Services keep their addresses")
	}
	switch {
	case !covers(now.PodRanges(), was.PodRanges()):
		bad("clusterCIDR", now.ClusterCIDR, was.ClusterCIDR, "its nodes keep their parts of that")
	case now.DualStack() && !was.DualStack() && c.Addons.Network.Enabled: // other networks can assign addresses themselves
		bad("clusterCIDR", now.ClusterCIDR, was.ClusterCIDR, "its nodes cannot get a second range, which addons.network would need")
	}
	if now.ClusterDomain != was.ClusterDomain {
		bad("clusterDomain", now.ClusterDomain, was.ClusterDomain, "its kubelets and pods keep that")
	}
	return faults
}

// covers reports whether each old range is within the new one at its position.
func covers(now, was []netip.Prefix) bool {
	for i, old := range was {
		if i >= len(now) || now[i].Bits() > old.Bits() || !now[i].Contains(old.Addr()) {
			return false
		}
	}
	return true
}
