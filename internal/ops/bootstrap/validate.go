package bootstrap

import (
	"slices"

	"github.com/hactl/hactl/internal/addons/builtin"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/config/networks"
	"github.com/hactl/hactl/internal/kube"
	"github.com/hactl/hactl/internal/master"
	"github.com/hactl/hactl/internal/ops/converge"
	"github.com/hactl/hactl/internal/units/systemd"
)

// ValidateOptions selects a configuration.
type ValidateOptions struct {
	Layout layout.Layout
	Files  []string // a file and its drop-ins; empty: those of Layout
	// Member is set on a master: what is refused for a new cluster is only a warning for a cluster that runs.
	Member bool
}

// Validation is what is wrong with a configuration. It is valid if there are no Faults.
type Validation struct {
	File             string
	Cluster          *config.Cluster // only if it is valid
	Faults, Warnings []*config.FieldError
}

// Validate finds all faults of a configuration. It returns an error only if the configuration cannot be read.
func Validate(o ValidateOptions) (v Validation, err error) {
	if len(o.Files) > 0 {
		v.File = o.Files[0]
		v.Cluster, err = config.LoadFiles(v.File, o.Files[1:]...)
	} else {
		v.File = o.Layout.ConfigFile()
		v.Cluster, err = config.Load(o.Layout)
	}
	v.Faults = config.FieldErrors(err)
	switch {
	case err != nil && len(v.Faults) == 0:
		return v, err
	case err != nil:
	case o.Member:
		tolerated := v.Cluster.UnusableAddresses()
		v.Warnings = slices.Concat(v.Cluster.Warnings(), v.Cluster.Misplaced(), tolerated)
		v.Faults = slices.DeleteFunc(unusable(v.Cluster), func(f *config.FieldError) bool {
			return slices.ContainsFunc(tolerated, func(t *config.FieldError) bool { return t.Path == f.Path })
		})
		if len(o.Files) == 0 { // other files may be those of another cluster
			faults, warnings := networks.Check(o.Layout, v.Cluster)
			v.Faults, v.Warnings = append(v.Faults, faults...), append(v.Warnings, warnings...)
		}
	default:
		v.Faults, v.Warnings = append(unusable(v.Cluster), v.Cluster.Misplaced()...), v.Cluster.Warnings()
	}
	if v.Cluster != nil {
		faults, warnings := builtin.Check(v.Cluster)
		warnings = slices.Concat(warnings, kube.Hazards(v.Cluster), v.Cluster.Exposure())
		if len(o.Files) == 0 { // nothing copies the files that a master's own configuration names
			faults = append(faults, v.Cluster.Uncopied()...)
		}
		if len(faults)+len(warnings) > 0 {
			config.Locate(slices.Concat(faults, warnings), o.Layout, o.Files...)
			v.Faults, v.Warnings = append(v.Faults, faults...), append(v.Warnings, warnings...)
		}
	}
	v.Warnings = append(v.Warnings, config.Misread(o.Layout, o.Files...)...)
	if len(o.Files) == 0 {
		v.Warnings = append(v.Warnings, config.Misnamed(o.Layout.ConfigDropIns())...)
	}
	return v, nil
}

// unusable lists what keeps a valid configuration from running, as far as that can be seen without
// the machines.
func unusable(cluster *config.Cluster) []*config.FieldError {
	faults := cluster.Unusable()
	if len(faults) > 0 || len(cluster.Masters) == 0 {
		return faults
	}
	programs := master.Binaries{Hactl: "/usr/bin/hactl", Podmaster: "/usr/bin/podmaster", KubeBin: cluster.Kubernetes.BinDir}
	if _, err := converge.RenderUnits(cluster, cluster.Masters[0].Name, layout.Layout{}, programs, systemd.Options{}); err != nil {
		return []*config.FieldError{{Err: err}}
	}
	return nil
}

// ValidationReport is `hactl config validate -o json`: a contract, see docs/reference/config.md.
type ValidationReport struct {
	Valid    bool    `json:"valid"`
	Faults   []Fault `json:"faults"`
	Warnings []Fault `json:"warnings"`
}

// Fault is a fault or warning of a ValidationReport.
type Fault struct {
	Path    string `json:"path"`
	Value   string `json:"value"`
	At      string `json:"at"`
	Problem string `json:"problem"`
}

// Report returns v for JSON.
func (v Validation) Report() ValidationReport {
	list := func(faults []*config.FieldError) []Fault {
		all := []Fault{}
		for _, f := range faults {
			all = append(all, Fault{f.Path, f.Value, f.At, f.Err.Error()})
		}
		return all
	}
	return ValidationReport{len(v.Faults) == 0, list(v.Faults), list(v.Warnings)}
}
