package manifest

import (
	"fmt"
	"strings"
	"testing"
)

func TestWhatSOPSHasEncrypted(t *testing.T) {
	for text, want := range map[string]string{
		"{apiVersion: v1, kind: Secret, metadata: {name: a}, stringData: {a: X}, sops: {mac: X}}": "refused",
		`{"apiVersion": X, "kind": X, "metadata": {"name": X}, "sops": {"mac": X}}`:               "refused",
		"{apiVersion: v1, kind: SecretList, items: [{metadata: {name: a}}], sops: {mac: X}}":      "refused",
		"{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: a}, sops: {mac: X}}":  "refused",
		"{apiVersion: example.com/v1, kind: Sealed, metadata: {name: a}, sops: {mac: X}}":         "warned",
		"{apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {a: 'sops: {mac: X}'}}":     "read",
	} {
		set, err := Read([]string{"-"}, strings.NewReader(strings.ReplaceAll(text, "X", `"ENC[AES256_GCM,data:A/A=,type:str]"`)))
		got := "read"
		if err != nil {
			got = strings.Replace(err.Error(), "standard input:1: "+ErrEncrypted.Error(), "refused", 1)
		} else if strings.Contains(fmt.Sprint(set.Warnings), "SOPS") {
			got = "warned"
		}
		if got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}
