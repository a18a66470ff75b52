//go:build e2e

package plan

import (
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/version"

	"github.com/hactl/hactl/internal/config"
)

// These are the traps of design/decisions/0042 that the plan avoids.

func TestOurControllersTakePartInKubeadmsElections(t *testing.T) {
	f := written(t, "")
	keeps(t, f, "manager --leader-elect=true;", "scheduler --leader-elect=true;")
	p := Make(f)
	if p.Cluster.WarmScheduler() {
		t.Error("a warm scheduler does not use kubeadm's Lease")
	}
	if p.Cluster.Kubernetes.SchedulerStandby = config.StandbyWarm; Deviations(Make(f).Cluster, p.Cluster) == nil {
		t.Error("a warm scheduler may be chosen before the commit")
	}
	if file, _ := commandLines(t, Make(f)); strings.Contains(file, "leader-elect") {
		t.Errorf("the elections would outlast the commit:\n%s", file)
	}
	refuses(t, written(t, args("controllerManager", "leader-elect=false")), "--leader-elect=false")
}

func TestEtcdsRulesForVersions(t *testing.T) {
	if ReleaseOf(version.Version) != EtcdRelease {
		t.Fatalf("hactl has etcd %s: take EtcdRelease and oldestEtcd from its upgrade guide", version.Version)
	}
	f := written(t, "")
	allAre := func(v string) Facts {
		for i := range f.Members {
			f.Members[i].Version = v
		}
		return f
	}
	for _, v := range []string{"3.5.21", "3.6.3", "3.8.0", ""} {
		refuses(t, allAre(v), "m2 is "+v)
	}
	for _, v := range []string{"3.6.4", "3.6.5", "3.6.6", "3.6.8", "3.6.11"} {
		keeps(t, allAre(v), "etcd is upgraded from 3.6 to 3.7")
	}
	keeps(t, allAre("3.7.99"))
	f.Members[1].Version = "3.6.11"
	refuses(t, f, "another is of 3.7")
}

func TestSelfSignedKubeletsStayTrusted(t *testing.T) {
	keeps(t, written(t, ""), "api --kubelet-certificate-authority=;")
	const verified = "kubelet-certificate-authority=/etc/kubernetes/pki/ca.crt"
	keeps(t, written(t, args("apiServer", verified)), "api --"+verified+";")
}

func TestStricterDefaultsStayOff(t *testing.T) {
	keeps(t, written(t, ""), "api --authentication-config=;", "api --enable-admission-plugins=NodeRestriction;", "api --service-account-extend-token-expiration=true;")
}

func TestRangesAndDomainAreKept(t *testing.T) {
	keeps(t, written(t, ""), "api --service-cluster-ip-range=10.96.0.0/12;", "manager --allocate-node-cidrs=false;")
	keeps(t, written(t, "networking: {podSubnet: 10.32.0.0/12, serviceSubnet: 10.96.0.0/20, dnsDomain: example.test}"),
		"manager --allocate-node-cidrs=true;", "manager --cluster-cidr=10.32.0.0/12;", "api --service-cluster-ip-range=10.96.0.0/20;",
		"clusterDomain: example.test", "api --service-account-issuer=https://kubernetes.default.svc.example.test;")
}

// hactl's members would refuse the writes of kubeadm's API servers.
func TestAnotherCertificateForEtcdIsRefused(t *testing.T) {
	refuses(t, written(t, args("apiServer", "etcd-certfile=/etc/kubernetes/pki/other.crt")), "--etcd-certfile")
}
