package config

import (
	"fmt"
	"strings"
	"testing"
)

// Releases have accepted these files, so they still load.
func TestMisreadValuesAreReported(t *testing.T) {
	const worker = "workers: [{name: w1, address: 192.0.2.21, %s}]\n"
	for text, want := range map[string]string{
		fmt.Sprintf(worker, "labels: {node-role.kubernetes.io/worker: }"):              ":8: workers[0].labels.node-role.kubernetes.io/worker: it has no value",
		fmt.Sprintf(worker, `ssh: {host: "198.51.100.11:2201"}`):                       "write ssh: {host: 198.51.100.11, port: 2201}",
		fmt.Sprintf(worker, `ssh: {host: "2001:db8::21"}, labels: {a: "", rack: 010}`): "",
		"apiServer: {extraArgs: {profiling: }}\n":                                      "apiServer.extraArgs.profiling: it has no value",
		"etcd: {backup: {keep: 030}}\n":                                                "read as 24",
		"etcd: {backup: {keep: 07}}\n":                                                 "",
	} {
		l := install(t, example+text, nil)
		if _, err := Load(l); err != nil {
			t.Errorf("%s: %v", text, err)
		}
		if got := Misread(l); (len(got) == 0) != (want == "") || !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("%s: got %v, want %q", text, got, want)
		}
	}
	l := install(t, example+"apiServer: {extraArgs: {v: 2}}\n", map[string]string{"a.yaml": "apiServer: {extraArgs: {v: }}\n"})
	if got := Misread(l); len(got) > 0 {
		t.Errorf("a drop-in that removes an entry: %v", got)
	}
}
