package main

import (
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/test/must"
)

const completionCluster = `apiVersion: hactl/v1alpha1
kind: Cluster
name: prod
masters:
  - {name: alpha, address: 10.0.0.1}
  - {name: beta, address: 10.0.0.2}
  - {name: gamma, address: 10.0.0.3}
singletons:
  - {name: kube-scheduler}
  - {name: kube-controller-manager}
  - {name: report, ttl: 10s, command: [/usr/local/bin/report]}
`

func TestComplete(t *testing.T) {
	root, dev := t.TempDir(), t.TempDir()
	must.WriteFile(t, filepath.Join(root, "etc/hactl/cluster.yaml"), completionCluster)
	must.WriteFile(t, filepath.Join(dev, "dev.json"), `{"format": 1, "masters": 3}`)
	e := &env{stdout: io.Discard, stderr: io.Discard, getenv: variables{"HACTL_ROOT": root, "HACTL_DEV_DIR": dev}.get}
	for line, want := range map[string]string{ // the cursor is at the end, and spaces separate the words
		"vers":                            "version",
		"dev st":                          "status stop start",
		"dev stop ":                       "m1 m2 m3",
		"dev stop m1 ":                    "",
		"dev kill m1 kube-":               "kube-apiserver kube-scheduler kube-controller-manager",
		"dev logs --lines 5 m":            "m1 m2 m3",
		"singleton move ":                 "kube-scheduler kube-controller-manager report",
		"singleton move report --to ":     "alpha beta gamma",
		"singleton ls report kube-s":      "kube-scheduler",
		"singleton move --root /none ":    "",
		"etcd member remove g":            "gamma",
		"lb drain ":                       "alpha beta gamma",
		"bootstrap --without b":           "beta",
		"bootstrap --config ":             ":files",
		"bootstrap --config=":             "",
		"config validate ":                ":files",
		"config validate a.yaml b.yaml c": ":files",
		"status -o ":                      "table wide json yaml",
		"status --output=j":               "--output=json",
		"status --output = j":             "json", // as bash splits it
		"status --output =":               "table wide json yaml",
		"status --out":                    "--output",
		"status --frob ":                  "",
		"status ":                         "",
		"completion ":                     "bash zsh fish",
		"frob ":                           "",
		"frob --na":                       "",
	} {
		var got []string
		for _, o := range complete(newApp(e), e, strings.Split(line, " ")) {
			got = append(got, o.word)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q: got %q, want %q", line, got, want)
		}
	}
	if got := complete(newApp(e), e, nil); got != nil {
		t.Errorf("without a word: %q", got)
	}
}

// Every command and flag in the help is offered, without being listed anywhere else.
func TestCompleteOffersEverything(t *testing.T) {
	e := testEnv(io.Discard)
	app := newApp(e)
	wantOffered := func(line string) {
		words := strings.Fields(line)
		if !slices.ContainsFunc(complete(app, e, words), func(o offer) bool { return o.word == words[len(words)-1] }) {
			t.Errorf("hactl %s is not offered", line)
		}
	}
	var hidden []string
	commands := 0
	walk("", app.Commands, func(path string, c *cli.Command) {
		if c.Hidden || among(hidden, path) {
			hidden = append(hidden, path)
			return
		}
		commands++
		wantOffered(path)
		for _, f := range c.VisibleFlags() {
			wantOffered(path + " --" + f.Names()[0])
		}
	})
	if commands < 50 {
		t.Errorf("only %d commands seen", commands)
	}
}
