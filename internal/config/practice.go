package config

import (
	"maps"
	"slices"
)

// practiceName marks the file of a practice copy, and the certificates of its API servers.
const practiceName = "practice.hactl.invalid"

// ForPractice returns the configuration of a copy of the cluster, on c's masters, which can run beside the original.
// The copy has the original's keys and objects, so it lacks everything that would act on them outside its own machines.
func (c *Cluster) ForPractice() *Cluster {
	d := *c
	// No node follows it, and none of its pods runs.
	d.Workers, d.MastersAsNodes, d.Supervisor = nil, MastersNone, SupervisorSystemd
	// A singleton with a command may be a cloud's controller.
	d.Singletons = slices.DeleteFunc(slices.Clone(c.Singletons), func(s Singleton) bool { return len(s.Command) > 0 })
	d.FrontDoor = FrontDoor{Port: c.FrontDoor.Port, SANs: []string{practiceName}}
	d.Etcd.Backup.To, d.Etcd.Backup.S3 = []string{"dir:///var/backups/hactl-practice"}, S3{}
	d.Addons.Logging, d.Addons.Monitoring = c.defaults().Addons.Logging, c.defaults().Addons.Monitoring
	// Its API servers find no address of this type, and so cannot dial the original's kubelets, which would trust them.
	d.APIServer.ExtraArgs = map[string]string{}
	maps.Copy(d.APIServer.ExtraArgs, c.APIServer.ExtraArgs)
	d.APIServer.ExtraArgs["kubelet-preferred-address-types"] = "None"
	if !c.Tunnels() { // it needs the same ports as the original
		d.APIServer.Egress.Mode = EgressDirect
	}
	return &d
}

// IsPractice reports whether c comes from ForPractice. c may be nil.
func (c *Cluster) IsPractice() bool {
	return c != nil && slices.Contains(c.FrontDoor.SANs, practiceName)
}
