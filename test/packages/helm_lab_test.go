//go:build lab

package packages

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/hosts"
	"github.com/hactl/hactl/test/images"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/node"
	"github.com/hactl/hactl/test/programs"
	"github.com/hactl/hactl/test/whole"
)

const (
	helmCluster = `apiVersion: hactl/v1
kind: Cluster
name: prod
masters: [{name: m1, address: %s}]
images: {mirror: "` + images.Mirror + `"}
addons:
  metrics: {enabled: false}
  storage: {enabled: true}
  new: {helm: ` + helmChart + `, namespace: new}
  db3: {chart: ` + helmChart + `, namespace: db3}
  db4: {chart: ` + helmChart + `, namespace: db4}
`
	helmChart = `"oci://` + images.Private + `/charts/postgres", version: 1.2.3, values: [common.yaml]`
)

func withHelm(major, script string) string {
	return "export PATH=/srv/helm" + major + ":$PATH SSL_CERT_FILE=/root/registry.crt\n" + script
}

// TestHelmReleases creates a cluster of one machine with charts from a registry that wants a login. With Helm 3 and
// with Helm 4, it takes the manual's way from chart to helm. Then a restore brings a release back.
func TestHelmReleases(t *testing.T) {
	chart := must.Get(filepath.Abs("testdata/postgres"))(t)
	cfg := hosts.Config{
		Names: []string{"m1", "desk"}, Packages: []string{"openssh-client", "openssh-server", "sudo"},
		Binds: []hosts.Bind{{Source: allPackages(t), Target: "/srv/now"}, {Source: chart, Target: "/srv/postgres"}},
	}
	for _, version := range []string{"3.19.0", "4.2.0"} {
		helm := must.Get(programs.Conda(t.Context(), "kubernetes-helm", version))(t)
		cfg.Binds = append(cfg.Binds, hosts.Bind{Source: filepath.Join(helm, "bin"), Target: "/srv/helm" + version[:1]})
	}
	node.EquipMachines(&cfg)
	boot(t, cfg).walk([]step{
		{"a desk and a registry", helmDesk},
		{"a cluster", func(s site) {
			s.must("desk", atDesk(withHelm("4", applyAll+"--dry-run 2>&1 | grep 'install release new/new: postgres-1.2.3'\n"+applyAll+`
				kubectl -n new wait --for=condition=Ready --timeout=0 pod/db-0
				kubectl -n new wait --for=condition=Complete --timeout=0 job/seed`)))
		}},
		{"from chart to Helm 3", func(s site) { chartToHelm(s, "3") }},
		{"from chart to Helm 4", func(s site) { chartToHelm(s, "4") }},
		{"a restore", func(s site) {
			s.must("desk", atDesk(withHelm("4", `hactl backup save prod.age; (umask 077; hactl backup key >recovery.key)
				helm uninstall new -n new
				hactl apply --restore prod.age --identity recovery.key --yes
				helm list -n new | grep deployed
				hactl apply --dry-run | grep 'nothing to do'`)))
		}},
	})
}

func helmDesk(s site) {
	file, desk := fmt.Sprintf(helmCluster, s.Host(1).Address()), s.named("desk")
	s.serve(must.Get(whole.Images(file))(s.t)...)
	ca := must.Get(images.StartPrivateRegistry(s.t.Context(), s.Lab, "ada", "tea"))(s.t)
	s.furnish()
	s.write(desk, "/root/registry.crt", ca, 0o644)
	s.write(desk, "/root/cluster.yaml", []byte(file), 0o644)
	s.write(s.named("m1"), "/run/key.pub", s.read(desk[0], "/root/.ssh/id_ed25519.pub"), 0o644)
	s.must("m1", "install -D -m 600 /run/key.pub /root/.ssh/authorized_keys && systemctl start ssh")
	s.ok(node.Adapt(s.t.Context(), s.Host(1)))
	s.must("desk", atDesk(fmt.Sprintf("ssh-keyscan %s >.ssh/known_hosts; echo %s >>/etc/hosts; echo 'color: red' >common.yaml", s.Host(1).Address(), images.PrivateHostsLine)))
	s.says("desk", atDesk(withHelm("4", "echo tea | helm registry login -u ada --password-stdin "+images.Private)), "Succeeded")
	s.refuses(withHelm("4", applyAll), "not found")
	s.must("m1", "test ! -e /usr/bin/hactl")
	s.must("desk", atDesk(withHelm("4", "helm package /srv/postgres; helm push postgres-1.2.3.tgz oci://"+images.Private+"/charts")))
}

func chartToHelm(s site, major string) {
	db := "db" + major
	named := strings.NewReplacer("-n db", "-n "+db, "-over db", "-over "+db, "db-passwords", db, "/ db:/", "/ "+db+":/").Replace
	run := func(script string) string { return s.must("desk", atDesk(withHelm(major, named(script)))) }
	const state = `kubectl -n db exec db-0 -- cat /data/first; kubectl -n db get secret/db pvc/data-db-0 job/seed -o jsonpath='{..uid} {..data}'`
	s.says("desk", atDesk(named("kubectl -n db exec db-0 -- ls /data")), "first")
	before := run(state)

	run("sed -i '/ db:/s/chart:/helm:/' cluster.yaml")
	s.refuses(withHelm(major, "hactl apply --yes --prune"), "is no Helm release")
	if out := run(block(s.t, "docs/helm.md", "--take-over db --dry-run")); !strings.Contains(out, "gets another password") || strings.Contains(out, "another admin") {
		s.t.Fatal("it does not name exactly the password that the chart does not look up")
	}
	s.refuses(withHelm(major, "hactl apply --take-over "+db), "gets another password")
	run(block(s.t, "docs/helm.md", "base64") + "sed -i '/ db:/s/common.yaml/&, db-passwords.yaml/' cluster.yaml")
	run(block(s.t, "docs/helm.md", "--take-over db\n"))
	run(`echo 'color: blue' >>db-passwords.yaml; hactl apply
		kubectl -n db wait --for=condition=Ready --timeout=0 pod -l color=blue`)
	if after := run(state); after != before {
		s.t.Errorf("the data, the passwords, the claim or the hook were\n%s\nand are\n%s", before, after)
	}
}
