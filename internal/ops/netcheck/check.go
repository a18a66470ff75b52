package netcheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
)

// prober sends traffic from the pod.
type prober interface {
	// lookup asks a name server over "udp" or "tcp" for a Service, given as NAME.NAMESPACE. The zero
	// server is the one that the kubelet gave the pod.
	lookup(ctx context.Context, protocol string, server netip.Addr, service string) ([]netip.Addr, error)
	connect(ctx context.Context, to netip.AddrPort) error
	// stalls reports whether a download from a DNS pod begins, but does not end.
	stalls(ctx context.Context, server netip.Addr) bool
}

// errNoName is returned by lookup when the server answers, but not with an address.
var errNoName = errors.New("no such name")

const (
	apiService  = "kubernetes.default"
	podsService = "kube-dns-pods.kube-system" // headless, so it has an address of each family for each DNS pod
	policies    = "kube-network-policies"
	checksums   = "ethtool -K flannel.1 tx-checksum-ip-generic off"
	maxPeers    = 3 // every node may run DNS, and each that does not answer costs two time-outs
)

// check makes one attempt. It goes from the simplest path to the longest, so the first one that fails
// names the part at fault.
func check(ctx context.Context, v view) (note string, f *fault) {
	if len(v.servers) == 0 && v.starting == 0 && v.taint != "" {
		return "not checked: no node runs DNS yet, and this one has the taint " + v.taint, nil
	}
	if f := missing(v); f != nil {
		return "", f
	}
	peers := slices.DeleteFunc(slices.Clone(v.servers), func(s server) bool { return s.node == v.node })
	if len(peers) == 0 {
		peers = v.servers
	}
	var peer server
	for _, peer = range peers[:min(len(peers), maxPeers)] { // one is enough: the other's node may just have died
		f = direct(ctx, v, peer)
		if f == nil {
			break
		}
	}
	if f == nil {
		f = services(ctx, v.pod)
	}
	if f == nil {
		f = otherFamily(ctx, v, peer)
	}
	switch {
	case f != nil:
		f.traffic = true
		return "", f
	case v.unready[policies] != "":
		return "", &fault{
			what: "the pod network works, but this node does not enforce NetworkPolicies: " + policies + " is not ready: " + v.unready[policies], warning: true,
			hint: "kubectl -n kube-system logs -l k8s-app=" + policies + "; it needs the kernel modules nft_queue and nfnetlink_queue",
		}
	case peer.node == v.node:
		return "a pod reaches another pod, and Services by name; no other node runs DNS yet, so traffic between nodes was not checked", nil
	}
	return "a pod reaches a pod on " + peer.node + ", and Services by name, over UDP and TCP", nil
}

// missing returns what has to run before traffic can.
func missing(v view) *fault {
	for _, app := range []string{"flannel", "kube-proxy"} {
		if why := v.unready[app]; why != "" {
			return &fault{what: app + " is not ready on this node: " + why, hint: "kubectl -n kube-system logs -l k8s-app=" + app}
		}
	}
	switch {
	case v.pod == nil:
		return &fault{
			what: "the test pod does not run yet: " + cmp.Or(v.unready[podName], "the kubelet has not started it"),
			hint: "journalctl -u kubelet; the container runtime needs the pause image, and the CNI plugins bridge, host-local and portmap",
		}
	case len(v.servers) == 0 && v.starting == 0 && v.unready["kube-dns"] == "":
		return &fault{what: "no DNS pod is ready: none has started on any node", hint: "kubectl -n kube-system describe pods -l k8s-app=kube-dns says why"}
	case len(v.servers) == 0:
		return &fault{
			what: "no DNS pod is ready: " + cmp.Or(v.unready["kube-dns"], "it runs on another node"),
			hint: "kubectl -n kube-system logs -l k8s-app=kube-dns; if it reports a loop or no name servers, set addons.dns.forward",
		}
	}
	return nil
}

// direct checks the way to a pod, without a Service.
func direct(ctx context.Context, v view, to server) *fault {
	reaches := func(protocol string) bool {
		_, err := v.pod.lookup(ctx, protocol, to.address, apiService)
		return err == nil || errors.Is(err, errNoName)
	}
	udp, tcp := reaches("udp"), reaches("tcp")
	pod := fmt.Sprintf("pod %s on %s", to.address, to.node)
	switch {
	case udp && tcp && v.pod.stalls(ctx, to.address):
		return &fault{
			what: "small packets reach " + pod + ", but large ones are lost",
			hint: "lower the MTU of the nodes' interfaces to what the network between them carries, and restart flannel's pods",
		}
	case udp && tcp:
		return nil
	case to.node == v.node:
		return &fault{what: pod + ", this node, does not answer",
			hint: "let this machine's firewall forward packets on cni0, and look for a NetworkPolicy in kube-system"}
	case !udp && !tcp:
		return &fault{
			what: pod + " does not answer; probably UDP port 8472 (VXLAN) is blocked between the nodes",
			hint: "open UDP port 8472 on both nodes and between them, and let their firewalls forward the pod range; on VMware, try " + checksums,
		}
	}
	works := "TCP"
	if udp {
		works = "UDP"
	}
	return &fault{what: pod + " only answers over " + works + "; probably checksum offload corrupts VXLAN packets", hint: "on both nodes: " + checksums}
}

// services resolves a Service through the DNS Service, and connects to it.
func services(ctx context.Context, pod prober) *fault {
	var api []netip.Addr
	for _, protocol := range []string{"udp", "tcp"} {
		var err error
		switch api, err = pod.lookup(ctx, protocol, netip.Addr{}, apiService); {
		case errors.Is(err, errNoName):
			return &fault{what: "DNS answers, but: " + err.Error(), hint: "make the kubelet's clusterDomain and CoreDNS's zone the same: kubernetes.clusterDomain"}
		case err != nil:
			return &fault{
				what: "DNS pods answer, but not their Service: " + err.Error(),
				hint: "sysctl net.bridge.bridge-nf-call-iptables must be 1; kubectl -n kube-system logs -l k8s-app=kube-proxy",
			}
		}
	}
	if to := netip.AddrPortFrom(api[0], 443); pod.connect(ctx, to) != nil {
		return &fault{what: fmt.Sprintf("pods cannot connect to the Service %s at %s", apiService, to),
			hint: "open the API servers' port (apiServer.port) on the masters to this node"}
	}
	return nil
}

// otherFamily checks the second address family of a dual-stack cluster, with every DNS pod.
func otherFamily(ctx context.Context, v view, checked server) *fault {
	all, err := v.pod.lookup(ctx, "tcp", checked.address, podsService)
	if err != nil && !errors.Is(err, errNoName) { // a cluster's own DNS need not have that Service
		return &fault{what: err.Error(), hint: "kubectl -n kube-system logs -l k8s-app=kube-dns"}
	}
	for _, address := range all {
		if address.Is4() == checked.address.Is4() {
			continue
		}
		for _, protocol := range []string{"udp", "tcp"} {
			if _, err := v.pod.lookup(ctx, protocol, address, apiService); err != nil {
				return &fault{
					what: fmt.Sprintf("pod %s answers, but the other address family fails: %v", checked.address, err),
					hint: "the nodes must reach each other on UDP port 8472 with both families, and forward both",
				}
			}
		}
	}
	return nil
}
