package config

import (
	"regexp"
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
	// It has the original's Nodes, and would have one powered off when that falls silent.
	d.NodeFailover, d.FenceHook = FailoverOff.String(), nil
	// A singleton with a command may be a cloud's controller.
	d.Singletons = slices.DeleteFunc(slices.Clone(c.Singletons), func(s Singleton) bool { return len(s.Command) > 0 })
	for i, s := range d.Singletons {
		d.Singletons[i].ExtraArgs = withoutOutwardFlags(s.ExtraArgs)
	}
	d.FrontDoor = FrontDoor{Port: c.FrontDoor.Port, SANs: []string{practiceName}}
	d.Etcd.Backup.To, d.Etcd.Backup.S3 = []string{"dir:///var/backups/hactl-practice"}, S3{}
	d.Addons.Storage.Backup = VolumeBackup{}
	d.Addons.Logging, d.Addons.Monitoring = c.defaults().Addons.Logging, c.defaults().Addons.Monitoring
	d.APIServer.ExtraArgs = withoutOutwardFlags(c.APIServer.ExtraArgs)
	// Its API servers find no address of this type, and so cannot dial the original's kubelets, which would trust them.
	d.APIServer.ExtraArgs["kubelet-preferred-address-types"] = "None"
	if !c.Tunnels() { // it needs the same ports as the original
		d.APIServer.Egress.Mode = EgressDirect
	}
	return &d
}

// outwardFlag matches the flags that lead a component to another etcd, API server, proxy or audit log than hactl's.
var outwardFlag = regexp.MustCompile(`^(etcd-(servers.*|cafile|certfile|keyfile)|master|kubeconfig|` + EgressFlag + `|audit-webhook-.*)$`)

func withoutOutwardFlags(args map[string]string) map[string]string {
	kept := map[string]string{}
	for flag, value := range args {
		if !outwardFlag.MatchString(flag) {
			kept[flag] = value
		}
	}
	return kept
}

// IsPractice reports whether c comes from ForPractice. c may be nil.
func (c *Cluster) IsPractice() bool {
	return c != nil && slices.Contains(c.FrontDoor.SANs, practiceName)
}
