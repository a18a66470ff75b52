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
	kubernetes, etcd, hactl := versions{}, versions{}, versions{}
	for _, a := range r.APIServers {
		kubernetes.add(a.Version, a.Master)
	}
	for i := range r.Etcd.Members {
		etcd.add(r.Etcd.Members[i].Version, memberName(&r.Etcd.Members[i]))
	}
	for i := range r.Masters {
		hactl.add(r.Masters[i].Agent.Version, r.Masters[i].Name)
	}
	if len(kubernetes) == 0 {
		return ""
	}
	return fmt.Sprintf("versions: Kubernetes %s; etcd %s; hactl %s", kubernetes, etcd, hactl)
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
