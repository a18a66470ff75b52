package rendezvous

import (
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/hactl/hactl/internal/pki"
)

// Phase is how far a machine has come on its way into a cluster.
type Phase string

// The phases.
const (
	Fresh Phase = "fresh" // has nothing of a cluster
	// HasSecrets means that the machine has the cluster's secrets, but was never an etcd member.
	HasSecrets Phase = "holding"
	Member     Phase = "member"  // is or was an etcd member (intent used, or data on disk)
	Removed    Phase = "removed" // its member was removed from the cluster
)

// Card is what a machine says about itself.
type Card struct {
	Name       string `json:"name"`       // of the master, from its configuration
	Address    string `json:"address"`    // of the master, from its configuration: an IP address
	Machine    string `json:"machine"`    // distinguishes machines with the same name; see MachineID
	Release    string `json:"release"`    // of hactl
	Kubernetes string `json:"kubernetes"` // the configured version
	Config     string `json:"config"`     // HashConfig of its configuration
	Phase      Phase  `json:"phase"`
	Cluster    string `json:"cluster,omitempty"` // etcd's cluster id, when Member
	CA         string `json:"ca,omitempty"`      // Secrets.Fingerprint, once it has them: distinguishes clusters with the same name
	Serving    bool   `json:"serving,omitempty"` // sent by an agent, not by a bootstrap in progress
	// Without names the masters, sorted and separated by commas, that the user excluded from the
	// creation of the cluster: machines with other exclusions must know.
	Without string `json:"without,omitempty"`
	// Restores names the backup that the machine restores; empty: none.
	Restores string `json:"restores,omitempty"`
	// Discovering means that the machine's configuration does not list the masters yet.
	Discovering bool `json:"discovering,omitempty"`
	// Emulates is the older version of Kubernetes as which a member runs; empty: none.
	Emulates string `json:"emulates,omitempty"`
	// Clock is the machine's own time when it sent the card. The Node sets it.
	Clock time.Time `json:"clock"`
}

// Seen is another machine's latest card.
type Seen struct {
	Card
	From   string        // IP:PORT of its rendezvous, as seen from here
	SeenAt time.Time     // when the card came
	Alive  bool          // it takes part now, as far as we know
	Skew   time.Duration // its clock minus ours when the card came, which includes the message's travel time
}

// Secrets are the files that all masters share. Keys are paths relative to the master's root,
// such as "etc/kubernetes/pki/ca.crt".
type Secrets map[string][]byte

// Fingerprint is a hash of the certificates among s, which are not secret: machines with the same
// one belong to the same cluster. It is empty if there are none.
func (s Secrets) Fingerprint() string {
	sum, any := sha256.New(), false
	for _, name := range slices.Sorted(maps.Keys(s)) {
		if strings.HasSuffix(name, ".crt") {
			any = true
			fmt.Fprintf(sum, "%s %d\n%s", name, len(s[name]), s[name])
		}
	}
	if !any {
		return ""
	}
	return hex.EncodeToString(sum.Sum(nil))
}

// HashConfig is the value of Card.Config for a configuration as config.Marshal writes it.
func HashConfig(canonical []byte) string {
	return fmt.Sprintf("%x", sha256.Sum256(canonical))
}

// Key derives Config.Key from the cluster's token. It returns pki.ErrToken for an invalid one.
func Key(token, cluster string) ([]byte, error) {
	return pki.DeriveKey(token, "rendezvous of cluster "+cluster, 32)
}

// RestoreKey is Key for machines that restore a backup: they all have its gossip key, while the
// token may have expired long ago.
func RestoreKey(gossip []byte, cluster string) ([]byte, error) {
	return hkdf.Key(sha256.New, gossip, nil, "hactl rendezvous of the restore of cluster "+cluster, 32)
}

// maxField is the maximum size of one field of a card, in bytes.
const maxField = 128

// check returns an error if a field of the card is invalid.
func (c Card) check() error {
	var errs []error
	for _, f := range []struct{ name, value string }{
		{"name", c.Name}, {"address", c.Address}, {"machine", c.Machine}, {"release", c.Release},
		{"Kubernetes version", c.Kubernetes}, {"configuration's hash", c.Config}, {"cluster id", c.Cluster}, {"CA's fingerprint", c.CA},
		{"without", c.Without}, {"backup", c.Restores}, {"emulated version", c.Emulates},
	} {
		if len(f.value) > maxField || !printable(f.value) {
			errs = append(errs, fmt.Errorf("%s: not printable, or longer than %d bytes", f.name, maxField))
		}
	}
	if c.Name == "" || c.Machine == "" {
		errs = append(errs, errors.New("name or machine: empty"))
	}
	if _, err := netip.ParseAddr(c.Address); err != nil {
		errs = append(errs, errors.New("address: not an IP address"))
	}
	switch c.Phase {
	case Fresh, HasSecrets, Member, Removed:
	default:
		errs = append(errs, fmt.Errorf("phase %.20q: unknown", c.Phase))
	}
	return errors.Join(errs...)
}

func printable(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) || r == unicode.ReplacementChar })
}

// same reports whether two cards are equal except for their times.
func (c Card) same(o Card) bool {
	c.Clock, o.Clock = time.Time{}, time.Time{}
	return c == o
}
