package plan

import (
	"maps"
	"net"
	"slices"
	"strings"

	"golang.org/x/mod/semver"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
)

// etcd upgrades and downgrades by one minor release at a time. Its guide advises 3.6.11 before 3.7, but the
// patches since 3.6.4 change neither what members store nor what they send each other (design/decisions/0042).
const (
	EtcdRelease = "3.7"   // hactl's
	oldestEtcd  = "3.6.4" // that of kubeadm 1.34.0
)

// ReleaseOf returns the minor release of a version of etcd, such as 3.7.
func ReleaseOf(version string) string { return strings.TrimPrefix(semver.MajorMinor("v"+version), "v") }

// CanReturnTo reports whether hactl's members can give their data to that minor release of etcd.
func CanReturnTo(release string) bool {
	return release == EtcdRelease || release == ReleaseOf(oldestEtcd)
}

// members refuses unless the masters' members, and no others, are healthy voters of one minor release, whose
// data can go to hactl and back.
func (p *Plan) members(masters []master, members []etcdadmin.MemberStatus) {
	const repair = "repair etcd first: etcdctl endpoint status --cluster"
	for _, m := range members {
		switch {
		case !slices.ContainsFunc(masters, func(o master) bool { return o.name() == m.Name }):
			p.Refuse(repair, "etcd has the member %q at %s, which no master runs", m.Name, strings.Join(m.PeerURLs, ", "))
		case !m.Reachable || m.LeaderID == "" || m.Role == etcdadmin.Learner || len(m.Alarms)+len(m.ClusterAlarms) > 0:
			p.Refuse(repair, "the etcd member %s is not a healthy voter", m.Name)
		case !CanReturnTo(ReleaseOf(m.Version)) || semver.Compare("v"+m.Version, "v"+oldestEtcd) < 0:
			p.Refuse("kubeadm upgrade, to one of 1.34 to 1.37; an etcd that is too new needs a newer hactl",
				"the etcd member %s is %s: only data of %s to %s.x can go to hactl and back", m.Name, m.Version, oldestEtcd, EtcdRelease)
		case p.Etcd != "" && p.Etcd != ReleaseOf(m.Version):
			p.Refuse("finish kubeadm upgrade on all masters", "the etcd member %s is %s, and another is of %s", m.Name, m.Version, p.Etcd)
		default:
			p.Etcd = ReleaseOf(m.Version)
		}
	}
	if p.Etcd == ReleaseOf(oldestEtcd) {
		p.Differs("etcd is upgraded from %s to %s. hactl adopt undo downgrades it again.", p.Etcd, EtcdRelease)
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
		p.Differs("etcd's metrics are only at 127.0.0.1:%d, no longer at %s.", config.EtcdMetricsPort, url)
	}
	maps.DeleteFunc(args, func(name, value string) bool {
		want, known := usual[name]
		isUsual := known && value == want
		return isUsual || strings.HasPrefix(name, "initial-") ||
			slices.Contains([]string{"name", "data-dir", "listen-client-urls", "listen-metrics-urls", "snapshot-count", "watch-progress-notify-interval"}, name)
	})
	return args
}
