package etcdconf

import (
	"path"

	"github.com/hactl/hactl/internal/config"
)

// The common names in the certificates of etcd's clients, which internal/pki issues.
const (
	APIServerClient = "kube-apiserver-etcd-client"
	HactlClient     = "hactl-etcd-client" // for agents, podmasters and this tool
)

// KubernetesKeys says which keys belong to the API servers. One foreign key among them, such as
// /registry/secrets/term, makes every list of Secrets fail, so no other client may write there.
// The member decides by the name in the client's certificate, and needs no configuration in
// etcd for this; see design/decisions/0016. Clients without TLS, which are on loopback addresses, have
// no name and are not refused.
type KubernetesKeys struct {
	Prefix string // the API servers' --etcd-prefix; default /registry
	// AnyClient is for API servers with a certificate of the user's own, whose name is unknown.
	// Then only hactl's own client is refused.
	AnyClient bool
}

// KubernetesKeysOf returns the KubernetesKeys that follow from the API servers' flags in the
// configuration.
func KubernetesKeysOf(c *config.Cluster) KubernetesKeys {
	args := c.APIServer.ExtraArgs
	_, other := args["etcd-certfile"]
	return KubernetesKeys{Prefix: args["etcd-prefix"], AnyClient: other}
}

// Dir returns the API servers' prefix as they use it, such as /registry.
func (k KubernetesKeys) Dir() string {
	if dir := path.Join("/", k.Prefix); dir != "/" {
		return dir
	}
	return "/registry"
}

// Pods returns what precedes NAMESPACE/NAME in a pod's key.
func (k KubernetesKeys) Pods() string { return k.Dir() + "/pods/" }

// MayWrite reports whether the client with this name may write the API servers' keys.
func (k KubernetesKeys) MayWrite(client string) bool {
	tolerated := k.AnyClient && client != HactlClient
	return client == "" || client == APIServerClient || tolerated
}
