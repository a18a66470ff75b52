package status

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// versionsLine says which versions run, and where if the masters differ. It is empty unless an API
// server has reported its version.
func versionsLine(r *Report) string {
	kubernetes := versions{}
	for _, a := range r.APIServers {
		kubernetes.add(a.Version, a.Master)
	}
	if len(kubernetes) == 0 {
		return ""
	}
	return fmt.Sprintf("versions: Kubernetes %s; etcd %s; hactl %s", kubernetes, etcdVersions(r), agentVersions(r))
}

func etcdVersions(r *Report) versions {
	v := versions{}
	for _, m := range r.Etcd.Members {
		v.add(m.Version, memberName(&m))
	}
	return v
}

func agentVersions(r *Report) versions {
	v := versions{}
	for _, m := range r.Masters {
		v.add(m.Agent.Version, m.Name)
	}
	return v
}

// differ adds a warning if there is more than one version.
func (j *judge) differ(code, object, text string, v versions) {
	if len(v) > 1 {
		j.add(Warning, code, object, "", "%s: %s", text, v)
	}
}

// versions has the masters by the version that they run.
type versions map[string][]string

func (v versions) add(version, master string) {
	if version != "" {
		v[version] = append(v[version], master)
	}
}

func (v versions) String() string {
	list := slices.Sorted(maps.Keys(v))
	if len(list) > 1 {
		for i, version := range list {
			list[i] = fmt.Sprintf("%s (%s)", version, strings.Join(v[version], ", "))
		}
	}
	return cmp.Or(strings.Join(list, ", "), "unknown")
}
