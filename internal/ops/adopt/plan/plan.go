package plan

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/frontdoor"
	"github.com/hactl/hactl/internal/config/kubeadm"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/internal/kube"
)

// Facts are what one master knows of the cluster.
type Facts struct {
	// Manifests are this master's static pods, by file.
	Manifests map[string]Pod
	// Mirrors are the pods of the control plane in the API, of all masters.
	Mirrors []Pod
	// Kubeadm is the ClusterConfiguration in the ConfigMap kubeadm-config.
	Kubeadm string
	Members []etcdadmin.MemberStatus
	// Names are those in the certificate of this master's API server, including addresses.
	Names []string
	// Doors are the configurations of HAProxy and keepalived on this master, by file.
	Doors map[string]*frontdoor.Door
	// Resolved are the addresses of the control-plane endpoint, if that is a name.
	Resolved []string
}

// Plan is the result. Its JSON is a contract (docs/adopt.md).
type Plan struct {
	Cluster     *config.Cluster `json:"-"` // nil if the facts do not add up to one
	Elections   Elections       `json:"-"`
	Etcd        string          `json:"-"`      // the minor release of kubeadm's etcd
	Disk        string          `json:"-"`      // where this master's hactl keeps its state, if etcd has a disk of its own
	Master      string          `json:"master"` // the master whose facts these are
	Differences []string        `json:"differences"`
	Refusals    []Refusal       `json:"refusals"`
}

// Refusal is a reason why the cluster cannot be taken over as it is.
type Refusal struct {
	Problem string `json:"problem"`
	Fix     string `json:"fix"`
}

// Refuse adds a refusal, once.
func (p *Plan) Refuse(fix, format string, args ...any) {
	if r := (Refusal{fmt.Sprintf(format, args...), fix}); !slices.Contains(p.Refusals, r) {
		p.Refusals = append(p.Refusals, r)
	}
}

// Differs adds a difference, once.
func (p *Plan) Differs(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(p.Differences, text) {
		p.Differences = append(p.Differences, text)
	}
}

// master is one machine's pods, by component.
type master map[string]Pod

func (m master) name() string    { return m[Etcd].Flag("name") }
func (m master) address() string { return m[APIServer].Flag("advertise-address") }

// Make returns the plan.
func Make(f Facts) Plan {
	p := Plan{Differences: []string{}, Refusals: []Refusal{}}
	masters := p.masters(f)
	if len(p.Refusals) > 0 {
		return p
	}
	if len(masters) == 2 {
		p.Refuse("add a third with kubeadm join, or remove one", "with two masters, etcd would lose its quorum in each one's turn")
	}
	p.members(masters, f.Members)
	for _, m := range masters {
		c := p.convert(f, m, masters)
		if c == nil {
			return p
		}
		if p.Cluster == nil {
			p.Cluster = c
		} else if parts := append(Deviations(p.Cluster, c), differing(p.Cluster.Etcd, c.Etcd, "etcd")...); len(parts) > 0 {
			p.Refuse("make their manifests alike: hactl has one configuration for all masters",
				"%s and %s differ in %s", masters[0].name(), m.name(), strings.Join(parts, ", "))
		}
	}
	p.Elections = takeElections(p.Cluster)
	p.endpoint(f)
	p.proxy(masters)
	for _, fault := range append(config.FieldErrors(p.Cluster.Validate()), p.Cluster.Unusable()...) {
		p.Refuse("hactl cannot run this cluster", "cluster.yaml: %v", fault)
	}
	c := p.Cluster
	if text, err := config.BriefWithVersion(c); err == nil {
		if read, err := config.Parse("cluster.yaml", text); err == nil {
			p.Cluster = read // with the defaults that the file will have
		}
	}
	p.Differs("The API servers move to port %d, and hactl's balancers take port %d. "+
		"Pods reach the kubernetes Service at port %[1]d: allow it in firewalls and NetworkPolicies.", c.APIServer.Port, c.FrontDoor.Port)
	p.Differs("The masters need the ports %d, %d and %d among each other.", c.Agent.Port, c.Agent.GossipPort, c.Agent.JoinPort)
	p.Differs("The control plane runs as systemd units: its pods leave kube-system, and its logs are in hactl logs.")
	p.Differs("Scheduling and controllers pause for 15 s whenever their leader stops, as with kubeadm, until hactl adopt commit.")
	p.Differs("hactl renews the masters' certificates, and rewrites admin.conf. Copies of admin.conf stay valid.")
	p.Differs("etcd no longer listens on 127.0.0.1:2379, needs TLS 1.3, and lets only the API servers' certificate write Kubernetes' keys.")
	switch {
	case c.APIServer.ExtraArgs[EncryptionFlag] != "":
	case c.Kubernetes.Minor() < kube.ReportsEncryption:
		p.Differs("Secrets stay unencrypted in etcd until you upgrade Kubernetes to 1.%d, and run hactl secrets rotate.", kube.ReportsEncryption)
	default:
		p.Differs("hactl adopt commit encrypts the Secrets in etcd.")
	}
	if c.Kubernetes.Minor() < 35 {
		p.Differs("Before you upgrade a kubelet to 1.35, remove --pod-infra-container-image " +
			"from its /var/lib/kubelet/kubeadm-flags.env, as kubeadm upgrade would.")
	}
	p.Differs("Nothing upgrades kube-proxy and CoreDNS any more, until you do, or let hactl's add-ons replace them.")
	p.Differs("kubeadm reset on a master would delete the keys that hactl uses there.")
	if len(masters) == 1 {
		p.Differs("With one master, the API is down while etcd and the API server restart.")
	}
	return p
}

// masters returns all masters by name. For this master, the manifests count, not their mirrors.
func (p *Plan) masters(f Facts) []master {
	own := master{}
	for _, file := range slices.Sorted(maps.Keys(f.Manifests)) {
		pod := f.Manifests[file]
		switch name := pod.Component(); {
		case strings.HasPrefix(pod.Metadata.Name, "kube-vip"):
			p.Differs("kube-vip stays in use. It reads admin.conf only when it starts: restart it after hactl has renewed that file, or rotated the CA.")
		case name == "":
		case own[name].Component() != "":
			p.Refuse("move the copy out of that directory: the kubelet starts every file there", "%s is a second manifest of %s", file, name)
		default:
			own[name] = pod
		}
	}
	p.Master = own.name()
	byNode := map[string]master{}
	for _, pod := range f.Mirrors {
		if byNode[pod.Spec.NodeName] == nil {
			byNode[pod.Spec.NodeName] = master{}
		}
		if name := pod.Component(); name != "" {
			byNode[pod.Spec.NodeName][name] = pod
		}
	}
	maps.DeleteFunc(byNode, func(node string, m master) bool {
		return len(m) == 0 || node == p.Master || m.address() == own.address()
	})
	byNode[cmp.Or(p.Master, "this master")] = own
	var all []master
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		all = append(all, byNode[node])
		for _, name := range Components() {
			pod, runs := byNode[node][name]
			if !runs {
				p.Refuse("every master needs all four static pods; an external etcd is not supported", "%s has no static pod %s", node, name)
				continue
			}
			for _, what := range pod.podDependencies() {
				p.Refuse("change its manifest: hactl runs the program directly on the machine", "%s on %s: %s", name, node, what)
			}
		}
	}
	return all
}

// settings are the parts of a ClusterConfiguration that no flag shows.
type settings struct {
	ClusterName          string
	ControlPlaneEndpoint string
	Networking           struct{ DNSDomain string }
}

func settingsOf(text string) (s settings, err error) {
	err = yaml.Unmarshal([]byte(text), &s)
	return s, err
}

// Endpoint returns host:port of the control-plane endpoint in a ClusterConfiguration, if any. port is the API server's.
func Endpoint(clusterConfiguration string, port int) string {
	s, _ := settingsOf(clusterConfiguration)
	if _, _, err := net.SplitHostPort(s.ControlPlaneEndpoint); err == nil || s.ControlPlaneEndpoint == "" {
		return s.ControlPlaneEndpoint
	}
	return net.JoinHostPort(EndpointHost(clusterConfiguration), strconv.Itoa(port))
}

// EndpointHost returns the host of the control-plane endpoint in a ClusterConfiguration, if any.
func EndpointHost(clusterConfiguration string) string {
	s, _ := settingsOf(clusterConfiguration)
	if host, _, err := net.SplitHostPort(s.ControlPlaneEndpoint); err == nil {
		return host
	}
	return strings.Trim(s.ControlPlaneEndpoint, "[]")
}

// convert returns the configuration that m's pods amount to, without the endpoint.
func (p *Plan) convert(f Facts, m master, all []master) *config.Cluster {
	s, err := settingsOf(f.Kubeadm)
	if err != nil {
		p.Refuse("kubectl edit -n kube-system configmap kubeadm-config", "the ClusterConfiguration cannot be read: %v", err)
		return nil
	}
	version := m[APIServer].tag()
	if !config.Supported(version) || m[ControllerManager].tag() != version || m[Scheduler].tag() != version {
		p.Refuse("finish kubeadm upgrade, to a release that hactl supports",
			"%s runs images of %s, %s and %s", m.name(), version, m[ControllerManager].tag(), m[Scheduler].tag())
		return nil
	}
	doc := map[string]any{
		"apiVersion": "kubeadm.k8s.io/v1beta4", "kind": "ClusterConfiguration", "clusterName": s.ClusterName, "kubernetesVersion": version,
		"networking": map[string]string{
			"serviceSubnet": m[APIServer].Flag("service-cluster-ip-range"), "podSubnet": m[ControllerManager].Flag("cluster-cidr"),
			"dnsDomain": s.Networking.DNSDomain,
		},
	}
	// The document is imported twice: the first result, without extraArgs, shows which flags hactl must be given.
	plain := p.imported(doc, m, all)
	if plain == nil {
		return nil
	}
	elections := map[string]map[string]string{}
	for name, section := range map[string]string{APIServer: "apiServer", ControllerManager: "controllerManager", Scheduler: "scheduler"} {
		doc[section] = map[string]any{"extraArgs": p.extraArgs(plain, m, name)}
		elections[name] = p.election(m, name)
	}
	doc["etcd"] = map[string]any{"local": map[string]any{"extraArgs": p.etcdArgs(m)}}
	c := p.imported(doc, m, all)
	if c != nil {
		for i, s := range c.Singletons {
			maps.Copy(elections[s.Name], s.ExtraArgs)
			c.Singletons[i].ExtraArgs = elections[s.Name]
		}
	}
	return c
}

// imported converts a ClusterConfiguration as hactl config import does, and refuses what that leaves out.
func (p *Plan) imported(doc map[string]any, m master, all []master) *config.Cluster {
	text, err := json.Marshal(doc)
	var r *kubeadm.Result
	if err == nil {
		r, err = kubeadm.Import(text)
	}
	if err != nil {
		p.Refuse("hactl cannot run this cluster", "the settings of %s: %v", m.name(), err)
		return nil
	}
	for _, what := range r.Left {
		p.Refuse(removeFlag, "%s", strings.TrimPrefix(what, "ClusterConfiguration."))
	}
	c := r.Cluster
	c.Masters = nil
	for _, each := range all {
		c.Masters = append(c.Masters, config.Master{Name: each.name(), Address: each.address()})
	}
	c.FrontDoor.Port, _ = strconv.Atoi(cmp.Or(m[APIServer].Flag("secure-port"), "6443")) // Validate reports 0
	c.FrontDoor.AllAddresses = ListensEverywhere(m[APIServer].Argv())
	return c
}

// endpoint keeps the address that clients use, and every name in the certificate. Whatever leads there
// from another port or machine stays as it is, and reaches hactl's balancers.
func (p *Plan) endpoint(f Facts) {
	c := p.Cluster
	isMaster := func(host string) bool {
		return slices.ContainsFunc(c.Masters, func(m config.Master) bool { return m.Address == host || m.Name == host })
	}
	s, _ := settingsOf(f.Kubeadm)
	host := EndpointHost(f.Kubeadm)
	_, port, err := net.SplitHostPort(s.ControlPlaneEndpoint)
	samePort := err != nil || port == strconv.Itoa(c.FrontDoor.Port)
	if samePort && !isMaster(host) {
		c.FrontDoor.Host = host
	}
	for _, file := range slices.Sorted(maps.Keys(f.Doors)) {
		d := f.Doors[file]
		concerned := slices.ContainsFunc(d.Servers, func(s frontdoor.Server) bool { return s.Port == c.FrontDoor.Port })
		if i := slices.IndexFunc(d.Virtual, func(a string) bool { return a == host || slices.Contains(f.Resolved, a) }); i >= 0 {
			c.FrontDoor.Host, c.FrontDoor.Virtual, concerned = d.Virtual[i], true, true
		}
		if concerned {
			p.Differs("%s stays in use: hactl neither changes nor replaces it.", file)
		}
	}
	serviceIP, _ := c.Kubernetes.ServiceIP()
	given := []string{c.FrontDoor.Host, serviceIP.String(), "localhost", "127.0.0.1", "::1",
		"kubernetes", "kubernetes.default", "kubernetes.default.svc", "kubernetes.default.svc." + c.Kubernetes.ClusterDomain}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(f.Names))) {
		if !isMaster(name) && !slices.Contains(given, name) {
			c.FrontDoor.SANs = append(c.FrontDoor.SANs, name)
		}
	}
}
