package config

import (
	"bytes"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestOwnAddonsKeepTheirOrderAndStayAtTheDesk(t *testing.T) {
	c, err := merged(t,
		newFormat+"addons:\n  shop: {files: [./shop], values: ''}\n  dns: {replicas: 3}\n  old: {files: [a]}\n  db: {chart: ./pg, values: a.yaml}\n  metric: {helm: m, values: [a, b]}\n",
		"addons: {db: {values: b.yaml, namespace: db}, old: }")
	must.Do(t, err)
	want := []OwnAddon{{Name: "shop", Files: []string{"./shop"}}, {Name: "db", Chart: "./pg", Values: []string{"b.yaml"}, Namespace: "db"}, {Name: "metric", Helm: "m", Values: []string{"a", "b"}}}
	if !reflect.DeepEqual(c.Addons.Own, want) {
		t.Errorf("got %+v", c.Addons.Own)
	}
	bare := parsed(t, newFormat+"addons: {dns: {replicas: 3}}")
	for _, write := range []func(*Cluster) ([]byte, error){Marshal, BriefWithVersion} {
		with, err := write(c)
		if without, _ := write(bare); err != nil || !bytes.Equal(with, without) {
			t.Errorf("a machine would get\n%s\n%v", with, err)
		}
	}
}

func TestMistakesAmongAddons(t *testing.T) {
	for entry, want := range map[string]string{
		"dsn: {replicas: 3}":                     "addons.dsn: unknown field; did you mean dns?",
		"metric: {enabled: false}":               "addons.metric: unknown field; did you mean metrics?",
		"flannel: {enabled: false}":              "addons.flannel: unknown field; built in are network, ",
		"dns: {replica: 3}":                      "addons.dns.replica: unknown field; did you mean replicas?",
		"dns: {chart: ./coredns}":                "addons.dns.chart: dns is built in: give your own add-on another name",
		"enabled: true":                          "addons.enabled: unknown field; indent it below the name of its add-on",
		"storage: true":                          "such as {enabled: true}",
		"shop: {chart: a, repo: b}":              "run helm repo add",
		"shop: ./shop":                           "write {files: [PATH]} or {helm: CHART}",
		"shop:":                                  "write {files: [PATH]} or {helm: CHART}",
		"shop: {file: [a]}":                      "addons.shop.file: unknown field; did you mean files?",
		"shop: {files: a b}":                     `addons.shop.files: "a b": must be a list`,
		"shop: {files: ['']}":                    "addons.shop.files: has an empty path",
		"shop: {files: []}":                      "addons.shop: an add-on of your own needs files or a chart",
		"Shop: {files: [a]}":                     "must be a DNS label",
		"shop: {files: [a], chart: b}":           "not both",
		"shop: {files: [a], values: b}":          "only a chart has values",
		"shop: {files: [a], version: 1}":         "only a chart has a version",
		"shop: {files: [a], namespace: -n}":      "addons.shop.namespace",
		"db: {chart: a, values: {replicas: 2}}":  "addons.db.values: must be the path of a file with the values",
		"db: {helm: a, values: 'password: tea'}": "addons.db.values: must be the path of a file with the values",
		"db: {helm: a, chart: a}":                "only one of helm, files and chart",
		"dns: {helm: a}":                         "dns is built in",
		strings.Repeat("a", 54) + ": {helm: a}":  "at most 53",
		"db: {chart: a}\n  db: {files: [twice]}": "given twice",
	} {
		refused(t, newFormat+"addons:\n  "+entry+"\n", want)
	}
}

func TestAnEntryNamesItsRelease(t *testing.T) {
	own := parsed(t, newFormat+`addons:
  redis: {helm: r, namespace: a}
  other: {helm: r, namespace: b, release: redis, wait: false, crds: skip}
  stack: {helm: s, release: monitoring, wait: true}
`).Addons.Own
	for i, want := range []string{"redis true ", "redis false skip", "monitoring true "} {
		if got := fmt.Sprintf("%s %v %s", own[i].ReleaseName(), own[i].Waits(), own[i].CRDs); got != want {
			t.Errorf("%s: %s; want %s", own[i].Name, got, want)
		}
	}
	for entry, want := range map[string]string{
		"monitoring: {helm: a}":            "with release: monitoring",
		"db: {helm: a, releaseName: b}":    "write release: NAME",
		"db: {helm: a, disableWait: true}": "write wait: false",
		"db: {helm: a, skipCRDs: true}":    "write crds: skip",
		"db: {helm: a, crds: false}":       "must be create, update or skip",
		"db: {helm: a, wait: 5m}":          "true or false",
		"db: {helm: a, release: shop/db}":  "its namespace goes into namespace",
		"db: {chart: a, wait: false}":      "addons.db.wait: only a release",
		"db: {chart: a, crds: skip}":       "addons.db.crds: only a release",
		"db: {files: [a], release: b}":     "only a chart has a release",

		"a: {helm: a}\n  b: {helm: a, release: a, namespace: default}": "addons.a is the same release",
	} {
		refused(t, newFormat+"addons:\n  "+entry+"\n", want)
	}
}

func TestOneMistakeGetsOneClearFault(t *testing.T) {
	for text, want := range map[string]string{
		"frontDoor: {host: '10.0.0.10:6443', virtual: true}": "leave the port out",
		"frontDoor:\n  sans:\n    - *.example.com":           `needs quotes, as in "*.example.com"`,
		"frontDoor: {sans: [*]}":                             "needs quotes",
		"frontDoor: {sans: [*example]}":                      "needs quotes",
	} {
		_, err := merged(t, newFormat+text+"\n")
		if faults := FieldErrors(err); len(faults) != 1 || !strings.Contains(faults[0].Error(), want) {
			t.Errorf("%s: %v; want only %s", text, err, want)
		}
	}
}
