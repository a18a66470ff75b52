package plan

import (
	"maps"
	"net"
	"slices"
	"strings"

	etcdversion "go.etcd.io/etcd/api/v3/version"
	"golang.org/x/mod/semver"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
)

// EtcdRelease is the minor release of hactl's etcd, such as 3.7.
func EtcdRelease() string { return semver.MajorMinor("v" + etcdversion.Version)[1:] }

// members refuses unless the masters' members, and no others, are healthy voters of hactl's minor
// release. Only within one can a member's data go to hactl and back: once all members are newer, etcd
// raises the cluster's version, and the older program refuses the data.
func (p *Plan) members(masters []master, members []etcdadmin.MemberStatus) {
	const repair = "repair etcd first: etcdctl endpoint status --cluster"
	for _, m := range members {
		switch {
		case !slices.ContainsFunc(masters, func(o master) bool { return o.name() == m.Name }):
			p.Refuse(repair, "etcd has the member %q at %s, which no master runs", m.Name, strings.Join(m.PeerURLs, ", "))
		case !m.Reachable || m.LeaderID == "" || m.Role == etcdadmin.Learner || len(m.Alarms)+len(m.ClusterAlarms) > 0:
			p.Refuse(repair, "the etcd member %s is not a healthy voter", m.Name)
		case semver.MajorMinor("v"+m.Version) != "v"+EtcdRelease():
			p.Refuse("let kubeadm upgrade etcd first, one minor release at a time; from 3.6 to 3.7 it needs 3.6.11 or later",
				"the etcd member %s is %s: only data of %s can go to hactl and back", m.Name, m.Version, EtcdRelease())
		}
	}
	for _, m := range masters {
		peer := config.Master{Address: m.address()}.EtcdPeerURL()
		if !slices.ContainsFunc(members, func(o etcdadmin.MemberStatus) bool {
			return o.Name == m.name() && slices.Equal(o.PeerURLs, []string{peer})
		}) {
			p.Refuse("hactl uses one address of each master, and etcd's usual ports", "etcd has no member %s at %s", m.name(), peer)
		}
	}
}

// etcdArgs returns the flags of m's member that are not kubeadm's own.
func (p *Plan) etcdArgs(m master) map[string]string {
	const pki = "/etc/kubernetes/pki/etcd/"
	self := config.Master{Address: m.address()}
	usual := map[string]string{
		"advertise-client-urls": self.EtcdClientURL(), "listen-peer-urls": self.EtcdPeerURL(),
		"cert-file": pki + "server.crt", "key-file": pki + "server.key", "trusted-ca-file": pki + "ca.crt", "client-cert-auth": "true",
		"peer-cert-file": pki + "peer.crt", "peer-key-file": pki + "peer.key", "peer-trusted-ca-file": pki + "ca.crt", "peer-client-cert-auth": "true",
		"feature-gates": "InitialCorruptCheck=true", // hactl compares the members itself
	}
	args, _ := parseFlags(m[Etcd].Argv())
	if url := args["listen-metrics-urls"]; url != "http://"+net.JoinHostPort(self.MetricsAddress(), "2381") && url != "" {
		p.differs("etcd's metrics are only at 127.0.0.1:%d, no longer at %s.", config.EtcdMetricsPort, url)
	}
	maps.DeleteFunc(args, func(name, value string) bool {
		want, known := usual[name]
		return known && value == want || strings.HasPrefix(name, "initial-") ||
			slices.Contains([]string{"name", "data-dir", "listen-client-urls", "listen-metrics-urls", "snapshot-count", "watch-progress-notify-interval"}, name)
	})
	return args
}
