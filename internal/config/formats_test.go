package config

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
)

const (
	oneMaster = "kind: Cluster\nname: prod\nmasters: [{name: m1, address: 10.0.0.1}]\n"
	oldFormat = "apiVersion: hactl/v1alpha1\n" + oneMaster
	newFormat = "apiVersion: hactl/v1\n" + oneMaster
	aWorker   = "workers: [{name: w1, address: 10.0.0.21}]\n"
	twoRanges = "kubernetes: {serviceCIDR: '10.96.0.0/16, fd00:96::/112', clusterCIDR: '10.244.0.0/16,fd00:244::/56'}\n"
)

// onDisk writes a file and its drop-ins, and returns their names.
func onDisk(t *testing.T, texts ...string) (files []string) {
	t.Helper()
	dir := t.TempDir()
	for i, text := range texts {
		files = append(files, filepath.Join(dir, string(rune('a'+i))+".yaml"))
		must.Do(t, os.WriteFile(files[i], []byte(text), 0o640))
	}
	return files
}

func merged(t *testing.T, texts ...string) (*Cluster, error) {
	t.Helper()
	return LoadFrom(os.ReadFile, onDisk(t, texts...))
}

func TestTheDefaultsOfEachFormat(t *testing.T) {
	const four = "kube-proxy network dns metrics"
	for name, tc := range map[string]struct {
		files   []string
		masters MasterNodes
		addons  string
	}{
		"v1alpha1":                    {[]string{oldFormat + aWorker}, MastersNone, ""},
		"v1alpha1 that asks":          {[]string{oldFormat + "mastersAsNodes: tainted\naddons: {dns: {enabled: true}}"}, MastersTainted, "dns"},
		"v1":                          {[]string{newFormat}, MastersSchedulable, four},
		"v1 with a worker":            {[]string{newFormat + aWorker}, MastersTainted, four},
		"v1 that declines":            {[]string{newFormat + "mastersAsNodes: none\naddons: {network: {enabled: no}}"}, MastersNone, "kube-proxy dns metrics"},
		"a worker in a drop-in":       {[]string{newFormat, aWorker}, MastersTainted, four},
		"the format in a drop-in":     {[]string{oldFormat, "apiVersion: hactl/v1"}, MastersSchedulable, four},
		"a drop-in resets":            {[]string{newFormat + "mastersAsNodes: none\naddons: {dns: {enabled: false}}\n" + aWorker, "mastersAsNodes:\naddons:\n"}, MastersTainted, four},
		"a drop-in without a version": {[]string{oldFormat, "apiVersion:\n"}, MastersNone, ""},
		"a patch switches nothing":    {[]string{oldFormat + "addons: {dns: {patches: [{target: {kind: A, name: b}, patch: 'c: d'}]}}"}, MastersNone, ""},
		"dual stack":                  {[]string{newFormat + twoRanges + "mastersAsNodes: none"}, MastersNone, four},
		"IPv6":                        {[]string{strings.Replace(newFormat, "10.0.0.1", `"fd00::1"`, 1)}, MastersSchedulable, four},
	} {
		t.Run(name, func(t *testing.T) {
			c := must.Get(merged(t, tc.files...))(t)
			if on := strings.Join(c.Addons.Enabled(), " "); c.MastersAsNodes != tc.masters || on != tc.addons || len(c.Warnings()) > 0 {
				t.Errorf("masters %s, add-ons %q, warnings %v", c.MastersAsNodes, on, c.Warnings())
			}
			written(t, Marshal, c)
			written(t, Brief, c)
		})
	}
}

// Masters compare this text, and older releases read it.
func TestAnOldFileMarshalsWithoutNewFields(t *testing.T) {
	text := written(t, Marshal, parsed(t, oldFormat+"mastersAsNodes: none\naddons: {dns: {enabled: false, patches: []}}\nkubernetes: {clusterDomain: cluster.local}"))
	for _, field := range []string{"workers", "mastersAsNodes", "addons", "images", "clusterDomain", "secondAddress"} {
		if strings.Contains(text, field) {
			t.Errorf("%s is in\n%s", field, text)
		}
	}
}

func TestFaultsOfNodesAndNetworks(t *testing.T) {
	worker := func(fields string) string { return "workers: [{name: w1, address: 10.0.0.21, " + fields + "}]\n" }
	const dual = twoRanges + "mastersAsNodes: none\n"
	for _, tc := range [][3]string{
		{"mastersAsNodes: true", "mastersAsNodes", "none, tainted or schedulable"},
		{"workers: [{name: m1, address: 10.0.0.2}]", "workers[0].name", "same as masters[0].name"},
		{"workers: [{name: W_1, address: 10.0.0.2}]", "workers[0].name", "host name"},
		{"workers: [{name: w, address: 10.0.0.1}]", "workers[0].address", "same as masters[0].address"},
		{"workers: [{name: w, address: 10.244.0.1}]", "workers[0].address", "inside kubernetes.clusterCIDR"},
		{"workers: [{name: w, address: 'fd00::1'}]", "workers[0].address", "must be IPv4"},
		{worker("labels: {'a b': c}"), "workers[0].labels.a b", "its key"},
		{worker("labels: {a: 'b,c=d'}"), "workers[0].labels.a", "its value"},
		{worker("taints: [a=b]"), "workers[0].taints[0]", "EFFECT"},
		{worker("taints: [{key: a}]"), "workers[0].taints[0]", "EFFECT"},
		{worker("taints: ['a=b:NoSchedule', 'a:NoSchedule']"), "workers[0].taints[1]", "same key"},
		{worker("secondAddress: 'fd00::1'"), "workers[0].secondAddress", "only for dual stack"},
		{twoRanges, "masters[0].secondAddress", "its IPv6 address"},
		{dual + aWorker, "workers[0].secondAddress", "missing"},
		{dual + worker("secondAddress: 10.0.0.22"), "workers[0].secondAddress", "must be IPv6"},
		{dual + worker("secondAddress: 'fd00:244::1'"), "workers[0].secondAddress", "inside kubernetes.clusterCIDR"},
		{strings.Replace(dual, "fd00:244::/56", "fd00:96::/56", 1), "kubernetes.clusterCIDR", "overlaps"},
		{strings.Replace(dual, "fd00:244::/56", "fd00:244::/32", 1), "kubernetes.clusterCIDR", "at most a /48"},
		{strings.Replace(dual, "10.244.0.0/16,fd00:244::/56", "fd00:244::/56,10.244.0.0/16", 1), "kubernetes.clusterCIDR", "IPv4 range must come first"},
		{dual + "singletons: [{name: kube-controller-manager, extraArgs: {node-cidr-mask-size: 25}}]", "singletons[0].extraArgs.node-cidr-mask-size", "-ipv4"},
		{"kubernetes: {serviceCIDR: '10.96.0.0/16,fd00::/112'}", "kubernetes.clusterCIDR", "two ranges"},
		{"kubernetes: {serviceCIDR: [10.96.0.0/16, 'fd00::/112']}", "kubernetes.serviceCIDR", "comma"},
		{"kubernetes: {serviceCIDR: 10.96.0.0/29}", "kubernetes.serviceCIDR", "addons.dns"},
		{"kubernetes: {clusterCIDR: 'fd00::/56'}", "kubernetes.clusterCIDR", "must be IPv4"},
		{"kubernetes: {clusterDomain: cluster.local.}", "kubernetes.clusterDomain", "without a dot"},
		{"addons: {network: false}", "addons.network", "{enabled: false}"},
		{"addons: {kubeProxy: {enabled: false}}", "addons.kubeProxy", "kube-proxy"},
		{"addons: {dns: {patches: [{target: {kind: A, name: b}, patch: {a: b}}]}}", "addons.dns.patches[0].patch", "patch: |"},
		{"addons: {dns: {patches: [{target: {kind: A, name: b}, patch: word}]}}", "addons.dns.patches[0].patch", "mapping"},
		{"addons: {dns: {patches: [{target: {kind: A}, patch: 'a: b'}]}}", "addons.dns.patches[0].target.name", "missing"},
		{"images: {mirror: 'ftp://a'}", "images.mirror", "HOST[:PORT]"},
		{"images: {mirror: 'a:0'}", "images.mirror", "port"},
		{"images: {mirror: a/v2/b}", "images.mirror", "leave /v2 out"},
		{`images: {mirror: 'a/b"c'}`, "images.mirror", "prefix"},
		{"images: {mirror: 'me:secret@a'}", "images.mirror", "login"},
	} {
		_, err := Parse("f", []byte(newFormat+tc[0]))
		faults := FieldErrors(err)
		if len(faults) != 1 || faults[0].Path != tc[1] || !strings.Contains(err.Error(), tc[2]) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v; want one fault in %s with %q", tc[0], err, tc[1], tc[2])
		}
	}
}

func TestMigrationKeepsTheMeaningAndTheText(t *testing.T) {
	commented := "# ours\n---\napiVersion: \"hactl/v1alpha1\" # old\n" + oneMaster
	for name, files := range map[string][]string{
		"comments":        {commented + "# the end"},
		"defaults":        {string(DefaultsYAML())},
		"Windows":         {"\ufeff" + strings.ReplaceAll(oldFormat+"addons:\n  logging: {}\n", "\n", "\r\n")},
		"JSON":            {`{"apiVersion": "hactl/v1alpha1", "kind": "Cluster", "name": "p", "masters": [{"name": "m1", "address": "10.0.0.1"}]}`},
		"document end":    {oldFormat + "...\n"},
		"indented":        {"  " + strings.ReplaceAll(oldFormat, "\n", "\n  ") + "\n"},
		"empty fields":    {oldFormat + "mastersAsNodes: # later\naddons:\n  dns:\n  network: ~\n  metrics: {}\n"},
		"some are on":     {oldFormat + "addons:\n    dns: {enabled: true} # ours\n    metrics:\n        patches: []\n", aWorker},
		"IPv6":            {strings.Replace(oldFormat, "10.0.0.1", `"fd00::1"`, 1) + "kubernetes:\n  serviceCIDR: fd01::/112\n"},
		"tunnels":         {oldFormat + "apiServer:\n  egress: {mode: tunnel}\n"},
		"API server":      {oldFormat + "apiServer:\n  port: 6445\n"},
		"set in drop-ins": {oldFormat, "mastersAsNodes: tainted"},
	} {
		t.Run(name, func(t *testing.T) {
			names := onDisk(t, files...)
			before := must.Get(LoadFrom(os.ReadFile, names))(t)
			m := must.Get(Migrate(layout.Layout{}, names...))(t)
			kept, err := m.Write()
			if old, _ := os.ReadFile(kept); err != nil || string(old) != files[0] {
				t.Fatalf("the copy: %v\n%s", err, old)
			}
			after, err := LoadFrom(os.ReadFile, names)
			if err != nil || after.Tunnels() != before.Tunnels() {
				t.Fatalf("%v: the way to Services has changed:\n%s", err, m.Text)
			}
			before.APIServer.PodAccess, before.NodeFailover = before.PodAccess(), before.Failover().String() // written out
			before.APIVersion, before.APIServer.Egress.Mode = V1, after.APIServer.Egress.Mode
			before.Kubernetes.SchedulerStandby = after.Kubernetes.SchedulerStandby // see TestWarmScheduler
			if !reflect.DeepEqual(after, before) {
				t.Fatalf("the meaning has changed:\n%s", m.Text)
			}
			for line := range strings.Lines(files[0]) {
				if _, comment, has := strings.Cut(line, "#"); has && !strings.Contains(string(m.Text), "#"+comment) {
					t.Errorf("the comment %q is lost", comment)
				}
			}
			if again, err := Migrate(layout.Layout{}, names...); err != nil || !again.Current || !slices.Equal(again.Text, m.Text) {
				t.Errorf("a second time: %+v, %v", again, err)
			}
		})
	}
}

func TestMigrationRefusesWhatADropInWouldUndo(t *testing.T) {
	for dropIn, want := range map[string]string{"addons:\n": "resets addons.network.enabled", "apiVersion: hactl/v1alpha1": "b.yaml:1 also sets apiVersion"} {
		if _, err := Migrate(layout.Layout{}, onDisk(t, oldFormat, dropIn)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", dropIn, err, want)
		}
	}
}
