package config

import (
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// A new field that names a file belongs into MastersFiles, or needs a reason here.
func TestEveryFileFieldIsCopied(t *testing.T) {
	others := map[string]string{
		"proxy.credentialsFile": "all machines get it", "images.credentialsFile": "all machines get it", "images.caFile": "all machines get it",
		"token.file": "hactl apply makes the token", "ssh.key": "it stays at the desk", "addons.storage.path": "a directory of data", "kubernetes.binDir": "programs",
	}
	c := DefaultV1()
	c.APIServer.OIDC = &OIDC{}
	var fill func(v reflect.Value, path string)
	fill = func(v reflect.Value, path string) {
		switch v = reflect.Indirect(v); v.Kind() {
		case reflect.String:
			v.SetString(path)
		case reflect.Struct:
			for _, f := range yamlFields(v.Type()) {
				fill(v.FieldByIndex(f.Index), join(path, f.key))
			}
		}
	}
	fill(reflect.ValueOf(c), "")
	for _, f := range c.MastersFiles() {
		if others[f.Name] = "the masters get it"; *f.Path != f.Name {
			t.Errorf("%s is the field %s", f.Name, *f.Path)
		}
	}
	namesFile := regexp.MustCompile(`(?i)(file|files|path|dir|config|policy|key|cert|certificate|bundle)(\[\])?$`)
	for _, path := range leaves(reflect.TypeFor[Cluster](), "") {
		isLimit := path == "watchdog.limits.files"
		if namesFile.MatchString(path) && others[path] == "" && !strings.HasSuffix(path, "].ssh.key") && !isLimit {
			t.Errorf("hactl apply does not copy %s", path)
		}
	}
}

func TestOnlyTheDeskTakesRelativePaths(t *testing.T) {
	c := must.Get(Parse("f", []byte(example+"apiServer: {tokenAuthFile: tokens.csv, authorizationFile: /etc/authorization.yaml}\n")))(t)
	if faults := c.Uncopied(); len(faults) != 1 || faults[0].Path != "apiServer.tokenAuthFile" {
		t.Error(faults)
	}
}

func TestATextThatBeginsWithATabIsReadBack(t *testing.T) {
	c := must.Get(Parse("f", []byte(example+`addons: {dns: {plugins: "\tlog\n\terrors\n"}}`)))(t)
	if again, err := Parse("f", must.Get(Marshal(c))(t)); err != nil || again.Addons.DNS.Plugins != c.Addons.DNS.Plugins {
		t.Error(err)
	}
}

func TestOneMistakeGetsOneFault(t *testing.T) {
	for text, want := range map[string]string{
		"kubelet: {max-pods: 200}": "write maxPods",
		"addons: {monitoring: {version: 1.2.3, helm: a/b, namespace: c, values: [d]}}": "monitoring is built in",
	} {
		_, err := Parse("f", []byte(example+text))
		if faults := FieldErrors(err); len(faults) != 1 || !strings.Contains(faults[0].Error(), want) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestMorePodsThanAddresses(t *testing.T) {
	const head = "apiVersion: hactl/v1\nkind: Cluster\nname: prod\nmasters: [{name: m1, address: 10.0.0.11}]\n"
	for text, want := range map[string]string{
		"kubelet: {maxPods: 253}": "",
		"kubelet: {maxPods: 254}": "kubelet.maxPods",
		"workers: [{name: w1, address: 10.0.0.21, kubelet: {maxPods: 300}}]":                                                    "workers[0].kubelet.maxPods",
		"kubelet: {maxPods: 300}\naddons: {network: {enabled: false}}":                                                          "",
		"kubelet: {maxPods: 300}\nsingletons: [{name: kube-controller-manager, extraArgs: {node-cidr-mask-size-ipv4: \"23\"}}]": "",
	} {
		warnings, got := must.Get(Parse("f", []byte(head+text)))(t).Warnings(), ""
		if i := slices.IndexFunc(warnings, func(w *FieldError) bool { return strings.HasSuffix(w.Path, "maxPods") }); i >= 0 {
			got = warnings[i].Path
		}
		if got != want {
			t.Errorf("%s: %v", text, warnings)
		}
	}
}
