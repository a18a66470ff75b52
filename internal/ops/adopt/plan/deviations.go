package plan

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/hactl/hactl/internal/config"
)

// Deviations names the settings in which given is not the cluster that was planned. The others, such as
// the name, backups and the watchdog, are the user's.
func Deviations(planned, given *config.Cluster) []string {
	a, b := fixedSettings(planned), fixedSettings(given)
	both := maps.Clone(a)
	maps.Copy(both, b)
	var all []string
	for _, field := range slices.Sorted(maps.Keys(both)) {
		all = append(all, differing(a[field], b[field], field)...)
	}
	if slices.ContainsFunc(planned.FrontDoor.SANs, func(name string) bool { return !slices.Contains(given.FrontDoor.SANs, name) }) {
		all = append(all, "frontDoor.sans")
	}
	return all
}

func differing(a, b any, field string) []string {
	if reflect.DeepEqual(a, b) {
		return nil
	}
	return []string{field}
}

// fixedSettings returns those settings by their fields.
func fixedSettings(c *config.Cluster) map[string]any {
	var masters []string
	for _, m := range c.Masters {
		masters = append(masters, fmt.Sprint(m.Name, " ", m.Address, " ", m.Spare))
	}
	server, door, k := c.APIServer, c.FrontDoor, c.Kubernetes
	server.ExtraArgs = nil
	e := map[string]any{
		"apiVersion": c.APIVersion, "masters": masters, "workers": len(c.Workers), "mastersAsNodes": c.MastersAsNodes, "addons": len(c.Addons.Enabled()),
		"frontDoor": []any{door.Host, door.Port, door.Virtual, door.VIP}, "frontDoor.allAddresses": door.AllAddresses, "apiServer": server,
		"kubernetes.version": k.Version, "kubernetes": []string{k.ServiceCIDR, k.ClusterCIDR, k.ClusterDomain, k.SchedulerStandby},
		"proxy.apiServer": c.Proxy.APIServer,
	}
	for name, value := range c.APIServer.ExtraArgs {
		e["apiServer.extraArgs."+name] = value
	}
	for _, s := range c.Singletons {
		if len(s.Command) == 0 {
			e["singletons."+s.Name] = true
		}
		for name, value := range s.ExtraArgs {
			e["singletons."+s.Name+".extraArgs."+name] = value
		}
	}
	return e
}
