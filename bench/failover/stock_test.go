package main

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

func planeOf(t *testing.T, name string) *plane {
	t.Helper()
	c, err := config.Parse("cluster.yaml", []byte("apiVersion: hactl/v1\nkind: Cluster\nname: bench\nmastersAsNodes: none\n"+
		"masters: [{name: m1, address: 10.245.1.11}, {name: m2, address: 10.245.1.12}]\n"+clusterSettings(name, noWorkload)))
	must.Do(t, err)
	return &plane{name: name, config: c, options: options{workload: noWorkload}}
}

func TestEachClustersSettingsAreValid(t *testing.T) {
	const head = "apiVersion: hactl/v1\nkind: Cluster\nname: bench\nmastersAsNodes: schedulable\n" +
		"masters: [{name: m1, address: 10.245.1.11}, {name: m2, address: 10.245.1.12}, {name: m3, address: 10.245.1.13}]\n"
	for _, name := range stacks() {
		for w := range defaultTimers + 1 {
			c := must.Get(config.Parse("cluster.yaml", []byte(head+clusterSettings(name, w))))(t)
			p := plane{name: name, options: options{workload: w}}
			if p.fences() != (c.Failover() == config.FailoverFence) || len(c.Etcd.Backup.To) == 0 {
				t.Errorf("%s, workload %d: failover %v, backups %+v", name, w, c.Failover(), c.Etcd.Backup)
			}
		}
	}
}

func TestOnlyHactlMovesItsAddress(t *testing.T) {
	for _, name := range stacks() {
		if vip := planeOf(t, name).config.FrontDoor.VIP; (vip == virtual) != (name == ours) {
			t.Errorf("%s has frontDoor.vip %q", name, vip)
		}
	}
}

func TestStockFiles(t *testing.T) {
	const units = "/etc/systemd/system/"
	for _, c := range []struct{ file, text, in string }{
		{units + "kube-scheduler.service", `"--leader-elect=true"`, "stock tuned"},
		{units + "kube-scheduler.service", `"--kubeconfig=/etc/kubernetes/scheduler.conf"`, "stock tuned"},
		{units + "kube-scheduler.service", "--leader-elect-lease-duration=3s", "tuned"},
		{units + "kube-scheduler.service", "--leader-elect-resource", ""},
		{units + "kube-controller-manager.service", "--leader-elect=false", ""},
		{units + "kube-apiserver.service", `"--etcd-servers=https://10.245.1.12:2379"`, "stock tuned"},
		{units + "kube-apiserver.service", "--goaway-chance", "tuned"},
		{units + "kube-apiserver.service", "--shutdown-delay", "tuned"},
		{units + "kube-apiserver.service", "--egress", ""},
		{units + "kube-apiserver.service", "--endpoint-reconciler", ""},
		{units + "etcd.service", "--data-dir=/var/lib/hactl/etcd", "stock tuned"},
		{units + "etcd.service", "--election-timeout", "tuned"},
		{haproxyFile, "server m1 10.245.1.11:6444 check verify none\n    server m2 10.245.1.12:6444 check", "stock tuned"},
		{haproxyFile, "shutdown-sessions", "tuned"},
		{"/etc/keepalived/keepalived.conf", "state BACKUP", "stock tuned"},
		{"/etc/keepalived/keepalived.conf", "advert_int 0.1", "tuned"},
	} {
		for _, name := range []string{guide, tuned} {
			files, _, err := stock{planeOf(t, name)}.files("m2")
			must.Do(t, err)
			if want := strings.Contains(c.in, name); files[c.file] == "" || strings.Contains(files[c.file], c.text) != want {
				t.Errorf("%s: is %s in %s? Want %v:\n%s", name, c.text, c.file, want, files[c.file])
			}
		}
	}
}

func TestStockWorkerOnlyGetsHAProxy(t *testing.T) {
	files, _, err := stock{planeOf(t, tuned)}.files(worker)
	if err != nil || len(files) != 1 || files[haproxyFile] == "" {
		t.Errorf("got %v, %v", files, err)
	}
}
