package addons

import "time"

// State sums up an add-on.
type State string

// The states. Only Degraded and Failed need attention.
const (
	Pending     State = "pending"     // this generation was not applied yet
	Waiting     State = "waiting"     // applied; its pods cannot run, because the cluster has no nodes
	Progressing State = "progressing" // applied; not all objects are ready yet
	Ready       State = "ready"
	Degraded    State = "degraded" // applied; objects have failed, or have not been ready for a long time
	Failed      State = "failed"   // it cannot be read, applied or pruned; the applier keeps trying
	Removing    State = "removing" // its objects are being deleted
	Disabled    State = "disabled"
)

// Settled reports whether a change is complete in this state, as far as the cluster allows.
func (s State) Settled() bool { return s == Ready || s == Waiting || s == Disabled }

// Status is what the applier last found. It is written only when it changes.
type Status struct {
	Generation int64     `json:"generation"` // of the Record that it is about
	State      State     `json:"state"`
	Since      time.Time `json:"since,omitzero"`    // when the state began
	Message    string    `json:"message,omitempty"` // why it is not ready, or what else needs attention; it may quote users' text
	Ready      int       `json:"ready"`             // how many of its objects are
	Outage     bool      `json:"outage,omitempty"`  // a Deployment or DaemonSet that is not ready has no available pod at all
	Drifted    []Ref     `json:"drifted,omitempty"` // objects that differ: the policy leaves them so, or repairs do not last; at most MaxListed
	Kept       []Ref     `json:"kept,omitempty"`    // objects that it no longer has, and that only PruneAll deletes; at most MaxListed
	Repairs    []Repair  `json:"repairs,omitempty"` // the recent ones, the latest first; at most MaxListed
}

// Repair says that an object had drifted, and was set back.
type Repair struct {
	Ref
	Fields []string  `json:"fields,omitempty"` // the first few, as JSON pointers with who had set them; none if it was deleted
	Times  int       `json:"times"`            // without a long pause
	Last   time.Time `json:"last"`
}

// MaxListed limits the lists in a Status.
const MaxListed = 20

// Addon is a record with its status.
type Addon struct {
	Record
	// Status is Pending, and otherwise empty, while the applier has not seen the record's generation.
	Status Status `json:"status"`
	// Err is ErrNewer or ErrUnreadable, wrapped, if the record cannot be used. Its state is then Failed.
	Err error `json:"-"`
}
