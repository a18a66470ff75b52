package addon

import (
	"context"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/addons"
	"github.com/hactl/hactl/internal/config"
)

// Listing is hactl addon ls -o json: a contract, see docs/reference/json.md.
type Listing struct {
	Addons []Info `json:"addons"`
}

// Info describes an add-on, without the content of its objects.
type Info struct {
	Name       string          `json:"name"`
	BuiltIn    bool            `json:"builtIn"`
	FromFile   bool            `json:"fromFile,omitempty"` // hactl apply has stored it, from cluster.yaml
	Enabled    bool            `json:"enabled"`
	Policy     addons.Policy   `json:"policy"`
	Generation int64           `json:"generation"`
	Changed    time.Time       `json:"changed,omitzero"`
	Objects    int             `json:"objects"`
	Ready      int             `json:"ready"`
	State      addons.State    `json:"state"`
	Since      time.Time       `json:"since,omitzero"`
	Message    string          `json:"message,omitempty"`
	Drifted    []addons.Ref    `json:"drifted,omitempty"`
	Kept       []addons.Ref    `json:"kept,omitempty"`
	Repairs    []addons.Repair `json:"repairs,omitempty"`
}

func infoOf(a addons.Addon) Info {
	s := a.Status
	return Info{
		Name: a.Name, BuiltIn: a.BuiltIn, FromFile: a.FromFile, Enabled: a.Wanted(), Policy: a.Policy, Generation: a.Generation,
		Changed: a.Changed, Objects: a.Objects,
		Ready: s.Ready, State: s.State, Since: s.Since, Message: s.Message, Drifted: s.Drifted, Kept: s.Kept, Repairs: s.Repairs,
	}
}

// List returns the built-in add-ons and then the user's, or only the one that o names.
func List(ctx context.Context, o Options) (*Listing, error) {
	return connected(o, func(s *session) (*Listing, error) { return s.list(ctx) })
}

func (s *session) list(ctx context.Context) (*Listing, error) {
	stored, err := s.all(ctx)
	if err != nil {
		return nil, s.explain(err)
	}
	var all []Info
	for _, name := range config.AddonNames() {
		all = append(all, infoOf(absent(name)))
	}
	for _, a := range stored {
		if i := slices.Index(config.AddonNames(), a.Name); i >= 0 {
			all[i] = infoOf(a)
		} else {
			all = append(all, infoOf(a))
		}
	}
	all = slices.DeleteFunc(all, func(a Info) bool { return s.Name != "" && a.Name != s.Name })
	if len(all) == 0 {
		return nil, s.unknown()
	}
	return &Listing{all}, nil
}
