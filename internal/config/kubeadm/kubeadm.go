// Package kubeadm converts kubeadm's configuration to hactl's.
//
//	InitConfiguration, JoinConfiguration ─▶ masters
//	ClusterConfiguration                 ─▶ all else
//
// Fields for which hactl has no counterpart are reported, never silently dropped.
package kubeadm

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/config"
)

// ErrNotKubeadm is returned for a file that contains no kubeadm configuration.
var ErrNotKubeadm = errors.New("it contains no InitConfiguration, ClusterConfiguration or JoinConfiguration of kubeadm.k8s.io")

// Result is a converted configuration.
type Result struct {
	// Cluster need not be valid: kubeadm's file does not name all masters, and the missing ones have
	// no address.
	Cluster *config.Cluster
	Left    []string // the fields without a counterpart, by kind and path; some with the reason
	Notes   []string // what has changed, and what the masters need
}

// serviceSubnet is kubeadm's default, which is larger than hactl's.
const serviceSubnet = "10.96.0.0/12"

// Import reads a kubeadm file with any number of documents, or the ConfigMap kubeadm-config.
func Import(data []byte) (*Result, error) {
	docs, err := documents(data, true)
	if err != nil {
		return nil, config.ExplainSyntax(data, err)
	}
	c := config.Default()
	c.Name, c.Kubernetes.ServiceCIDR = "kubernetes", serviceSubnet // kubeadm's defaults
	r := &Result{Cluster: c}
	known, named, bind := false, false, 0
	for _, doc := range docs {
		version, kind := doc.text("apiVersion"), doc.text("kind")
		switch {
		case !strings.HasPrefix(version, "kubeadm.k8s.io/"):
			if kind != "" {
				r.Left = append(r.Left, kind)
			}
			continue
		case kind == "InitConfiguration":
			c.AddMaster(doc.text("nodeRegistration.name"), doc.text("localAPIEndpoint.advertiseAddress"))
			if port, err := strconv.Atoi(doc.text("localAPIEndpoint.bindPort")); err == nil {
				bind = port
			}
		case kind == "JoinConfiguration":
			if address := doc.text("controlPlane.localAPIEndpoint.advertiseAddress"); address != "" {
				c.AddMaster(doc.text("nodeRegistration.name"), address)
			}
		case kind == "ClusterConfiguration":
			named = r.cluster(doc)
		}
		known = true
		for _, path := range doc.rest() {
			r.Left = append(r.Left, kind+"."+path)
		}
	}
	if !known {
		return nil, ErrNotKubeadm
	}
	if bind != 0 && !named {
		c.FrontDoor.Port = bind
	}
	finish(c)
	r.adaptFlags()
	c.Kubernetes.TrimRanges()
	return r, nil
}

// defaultMasters is the number of masters that the result has at least.
const defaultMasters = 3

// finish adds the masters that kubeadm's file does not name.
func finish(c *config.Cluster) {
	for len(c.Masters) < defaultMasters {
		c.AddMaster("", "")
	}
	// The endpoint of a single master is its own address, which hactl assumes anyway.
	if slices.ContainsFunc(c.Masters, func(m config.Master) bool { return m.Address == c.FrontDoor.Host }) {
		c.FrontDoor.Host = ""
	}
}

// cluster converts a ClusterConfiguration, and reports whether it has the port that clients use.
func (r *Result) cluster(doc *document) (port bool) {
	c := r.Cluster
	set := func(field *string, path string) {
		if s := doc.text(path); s != "" {
			*field = s
		}
	}
	set(&c.Name, "clusterName")
	if name := label(c.Name); name != c.Name {
		r.Notes = append(r.Notes, fmt.Sprintf("the cluster's name is %s instead of %s, which is not a DNS label", name, c.Name))
		c.Name = name
	}
	set(&c.Kubernetes.ServiceCIDR, "networking.serviceSubnet")
	set(&c.Kubernetes.ClusterCIDR, "networking.podSubnet")
	set(&c.Kubernetes.ClusterDomain, "networking.dnsDomain")
	if v := doc.peek("kubernetesVersion"); regexp.MustCompile(`^v?1\.[0-9]+\.[0-9]+$`).MatchString(v) { // not a label such as stable-1
		c.Kubernetes.Version = "v" + strings.TrimPrefix(doc.text("kubernetesVersion"), "v")
	}
	if endpoint := doc.text("controlPlaneEndpoint"); endpoint != "" {
		c.FrontDoor.Host = strings.Trim(endpoint, "[]")
		if host, number, err := net.SplitHostPort(endpoint); err == nil {
			c.FrontDoor.Host = host
			if n, err := strconv.Atoi(number); err == nil {
				c.FrontDoor.Port, port = n, true
			}
		}
	}
	for _, san := range doc.list("apiServer.certSANs") {
		if san != c.FrontDoor.Host && !slices.Contains(c.FrontDoor.SANs, san) { // the host is in the certificate anyway
			c.FrontDoor.SANs = append(c.FrontDoor.SANs, san)
		}
	}
	if args := r.args(doc, "apiServer"); len(args) > 0 {
		c.APIServer.ExtraArgs = args
	}
	for i := range c.Singletons {
		if args := r.args(doc, sections[c.Singletons[i].Name]); len(args) > 0 {
			c.Singletons[i].ExtraArgs = args
		}
	}
	etcd(c, doc)
	return port
}

var notInLabel = regexp.MustCompile(`[^a-z0-9-]+`)

// label turns a name such as kubespray's cluster.local into a DNS label.
func label(name string) string {
	name = notInLabel.ReplaceAllString(strings.ToLower(name), "-")
	return cmp.Or(strings.Trim(name[:min(len(name), 63)], "-"), "kubernetes")
}

// etcd converts the flags for which hactl has fields.
func etcd(c *config.Cluster, doc *document) {
	const path = "etcd.local.extraArgs"
	args := doc.args(path)
	for _, name := range slices.Sorted(maps.Keys(args)) {
		n, err := strconv.ParseInt(args[name], 10, 64)
		switch {
		case err == nil && name == "quota-backend-bytes":
			c.Etcd.Quota = config.Size(n)
		case err == nil && name == "heartbeat-interval":
			c.Etcd.Heartbeat = time.Duration(n) * time.Millisecond
		case err == nil && name == "election-timeout":
			c.Etcd.Election = time.Duration(n) * time.Millisecond
		default:
			doc.leave(path + "." + name)
		}
	}
}
