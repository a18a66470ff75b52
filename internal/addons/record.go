package addons

import (
	"fmt"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hactl/hactl/internal/config"
)

// Limits. An add-on is written in one request to etcd, which may have 1.5 MiB.
const (
	MaxAddons     = 64
	MaxObjects    = 1000     // of one add-on
	MaxBytes      = 32 << 20 // of one add-on's objects, as JSON
	MaxCompressed = 1 << 20  // the same after compression
)

// Label is on each object that an add-on owns. Its value is the add-on's name.
const Label = "hactl.dev/addon"

// A record gets a higher format when an earlier hactl would do harm with it, and must leave it alone.
const (
	firstFormat = 1
	lastFormat  = 2 // see Spec.SparesClaims
)

func (s Spec) format() int {
	if s.SparesClaims {
		return lastFormat
	}
	return firstFormat
}

// Policy says what the applier may do to an add-on's objects.
type Policy string

// The policies.
const (
	Managed    Policy = "managed"     // create, update and prune; repair drift
	CreateOnce Policy = "create-once" // create what is missing; report drift; prune only when the add-on is disabled or removed
	LeaveAlone Policy = "leave-alone" // report drift; write and delete nothing
)

// Prune says which of the objects that an add-on no longer has are deleted.
type Prune string

// What is pruned.
const (
	PruneSafe Prune = ""     // all but CRDs, namespaces, volumes, claims and their owners
	PruneAll  Prune = "all"  // those, too, with the data in them
	PruneNone Prune = "none" // nothing: the objects stay, and belong to no add-on
)

// Spec is what a user, or cluster.yaml, decides about an add-on besides its objects.
type Spec struct {
	BuiltIn bool   `json:"builtIn,omitempty"`
	Enabled bool   `json:"enabled"`           // false: its objects are pruned, and its record stays
	Removed bool   `json:"removed,omitempty"` // its objects are pruned, and then its record is deleted
	Policy  Policy `json:"policy"`
	// FromFile says that hactl apply has stored the objects, from an entry in cluster.yaml, and may prune the add-on.
	FromFile bool `json:"fromFile,omitempty"`
	// Outdated says why a built-in add-on could not be rendered again, and keeps its earlier objects.
	Outdated string `json:"outdated,omitempty"`

	// These hold for one generation at most: Store.Update resets them, and the applier disarms them when it is done.
	Prune    Prune    `json:"prune,omitempty"`
	Adopt    bool     `json:"adopt,omitempty"`    // take over objects that exist and belong to no add-on
	Recreate bool     `json:"recreate,omitempty"` // delete and create an object in which an immutable field changes
	Consent  *Consent `json:"consent,omitempty"`
	// SparesClaims says that the user was told that claims stay which an earlier hactl would delete with their owner.
	SparesClaims bool `json:"sparesClaims,omitempty"`
}

// Wanted reports whether the add-on's objects should exist.
func (s Spec) Wanted() bool { return s.Enabled && !s.Removed }

// Record describes one add-on. The Store sets all but its Spec.
type Record struct {
	Name string `json:"name"`
	Spec
	Generation int64     `json:"generation"` // grows with each change; 0: the add-on does not exist yet
	Hactl      string    `json:"hactl"`      // the version that wrote it
	Changed    time.Time `json:"changed"`
	Objects    int       `json:"objects"`
	Digest     string    `json:"digest"` // of the stored objects
	Format     int       `json:"format"`

	revision int64 // etcd's, of the last change
}

// Same reports whether r and other were read from the same write.
func (r Record) Same(other Record) bool { return r.Name == other.Name && r.revision == other.revision }

// CheckName returns ErrInvalid, wrapped, unless an add-on may have that name.
func CheckName(name string) error {
	if len(validation.IsDNS1123Label(name)) > 0 && name != config.AddonLoadBalancer {
		return fmt.Errorf("%w: name %.80q: want at most 63 lower-case letters, digits and hyphens, with no hyphen first or last", ErrInvalid, name)
	}
	return nil
}

// SharedName reports whether a built-in add-on has a name that earlier releases left to users. It belongs to
// whichever of the two is stored first.
func SharedName(name string) bool { return name == config.AddonStorage || name == config.AddonIngress }

// Check returns ErrInvalid, wrapped, for an unknown Policy or Prune.
func (s Spec) Check() error {
	if s.Policy != Managed && s.Policy != CreateOnce && s.Policy != LeaveAlone {
		return fmt.Errorf("%w: policy %q: want %s, %s or %s", ErrInvalid, s.Policy, Managed, CreateOnce, LeaveAlone)
	}
	if s.Prune != PruneSafe && s.Prune != PruneAll && s.Prune != PruneNone {
		return fmt.Errorf("%w: prune %q: want %s or %s", ErrInvalid, s.Prune, PruneAll, PruneNone)
	}
	return nil
}

// Ref identifies an object, whatever the version of its API.
type Ref struct {
	Group     string `json:"group,omitempty"`
	Kind      string `json:"kind"`
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name"`
}

// RefOf returns the Ref of an object.
func RefOf(o *unstructured.Unstructured) Ref {
	return Ref{Group: o.GroupVersionKind().Group, Kind: o.GetKind(), Namespace: o.GetNamespace(), Name: o.GetName()}
}

// String returns "Deployment kube-system/coredns", or "Namespace shop".
func (r Ref) String() string {
	return r.Kind + " " + strings.TrimPrefix(r.Namespace+"/"+r.Name, "/")
}
