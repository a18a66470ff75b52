package programs

import (
	"fmt"
	"path/filepath"
)

const (
	flannel  = "github.com/flannel-io/flannel"
	policies = "sigs.k8s.io/kube-network-policies"
)

// Addons is the set of programs in the lab's images of the default add-ons. Its module and its flags
// match Kube's, so that the packages they share are compiled once.
func Addons(root string) (Set, error) {
	set, err := kubernetes(filepath.Join(root, "test", "images", "upstream"), "addons", "kube-proxy")
	if err != nil {
		return Set{}, err
	}
	version, err := required(set.Module, flannel)
	if err != nil {
		return Set{}, err
	}
	set.Released = false
	set.LDFlags += " -X " + flannel + "/pkg/version.Version=" + version
	set.Programs = append(set.Programs,
		Program{Name: "flanneld", Package: flannel},
		Program{Name: "netpol", Package: policies + "/cmd"},
		Program{Name: "coredns", Package: "./coredns"},
		Program{Name: "metrics-server", Package: "sigs.k8s.io/metrics-server/cmd/metrics-server"},
	)
	// udp needs cgo, tencentvpc a cloud's SDK, and the others cannot run in the lab.
	for _, backend := range []string{"ipsec", "tencentvpc", "udp", "wireguard"} {
		set.Patches = append(set.Patches, Patch{Module: flannel, File: "main.go", Old: fmt.Sprintf("\t_ %q\n", flannel+"/pkg/backend/"+backend)})
	}
	set.Patches = append(set.Patches,
		Patch{Module: policies, File: "pkg/networkpolicy/controller.go", Old: "&expr.Queue{", New: "&xtQueue{"},
		Patch{Module: policies, File: "pkg/networkpolicy/controller.go", Old: "\tqueue,\n", New: "\tqueue.target(),\n"},
		Patch{Module: policies, File: "pkg/networkpolicy/xtqueue.go", New: xtQueue},
	)
	return set, nil
}

// xtQueue lets kube-network-policies run on a kernel without nftables' queue statement
// (CONFIG_NFT_QUEUE): iptables' NFQUEUE target sends packets to the same queue. Where that target is not
// loaded, the program works as upstream's does.
const xtQueue = `package networkpolicy

import (
	"bytes"
	"encoding/binary"
	"os"

	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
)

type xtQueue expr.Queue

func (q *xtQueue) target() expr.Any {
	if loaded, _ := os.ReadFile("/proc/net/ip_tables_targets"); !bytes.Contains(loaded, []byte("NFQUEUE")) {
		return (*expr.Queue)(q)
	}
	info := make(xt.Unknown, 8) // struct xt_NFQ_info_v3: queuenum, queues_total, flags
	binary.NativeEndian.PutUint16(info, q.Num)
	binary.NativeEndian.PutUint16(info[2:], 1)
	binary.NativeEndian.PutUint16(info[4:], uint16(q.Flag))
	return &expr.Target{Name: "NFQUEUE", Rev: 3, Info: &info}
}
`

// Optional is the set of programs in the lab's images of the add-ons storage and loadBalancer. Like Addons, it
// shares its compiled packages with Kube.
func Optional(root string) (Set, error) {
	const metallb = "go.universe.tf/metallb"
	module := filepath.Join(root, "test", "images", "optional")
	version, err := required(module, metallb)
	return Set{Name: "optional", Module: module, Version: version, Tags: "notest,grpcnotrace", Programs: []Program{
		{Name: "controller", Package: metallb + "/controller"},
		{Name: "speaker", Package: metallb + "/speaker"},
		{Name: "local-path-provisioner", Package: "github.com/rancher/local-path-provisioner"},
	}}, err
}
