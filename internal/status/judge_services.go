package status

import "strings"

// Names of the notices about Services.
const (
	WayDirect       = "direct" // the master's own routes do not lead to them
	WayTunnel       = "tunnel" // its nodes' tunnels do not
	TaskAPIServices = "apiservices"
	TaskPodAccess   = "hactl-pods"
)

// services reports that webhooks, aggregated APIs or the pods' way to the API do not work. These are warnings, so that they
// do not block the restart or upgrade that would fix them.
func (j *judge) services(master string, n WatchNotice) {
	switch {
	case n.Code == CodeServicesUnreachable:
	case j.has(n.Code): // all agents see the same objects
		return
	case n.Code == CodePodAccess:
		j.add(Warning, n.Code, n.Name,
			"on "+n.Object+": systemctl status hactl-pods; to do without it, set apiServer.podAccess: endpoints and addons.network.openVXLAN: true",
			"pods do not use the balancer, or VXLAN is open, because hactl-pods does not work on nodes such as %s", n.Text)
		return
	default:
		j.add(Warning, n.Code, n.Name, "kubectl describe apiservice "+n.Object, "namespaces cannot be deleted while an aggregated API is down: %s", n.Text)
		return
	}
	hint := "check kube-proxy and the pod network; if the masters are not nodes, set apiServer.egress.mode: tunnel, " +
		"then run hactl bootstrap on each master and hactl join --worker on the workers"
	switch {
	case n.Refused:
		namespace, _, _ := strings.Cut(n.Object, "/")
		hint = "see why its pod does not listen: kubectl -n " + namespace + " describe pods"
	case n.Name == WayTunnel:
		hint = "on a worker: journalctl -u hactl-tunnel; if that unit is missing, join the worker again; check kube-proxy and the pod network"
	}
	j.add(Warning, n.Code, master, hint, "the API server of %s cannot reach the Services of webhooks or aggregated APIs: %s", master, n.Text)
}
