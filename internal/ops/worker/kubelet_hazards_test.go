package worker

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestLostProtections(t *testing.T) {
	for text, want := range map[string]string{
		"authentication: {anonymous: {enabled: true}}":       "without credentials",
		"authentication: {webhook: {enabled: false}}":        "refuses tokens",
		"authentication: {x509: {clientCAFile: /srv/a.crt}}": "the cluster's CA",
		"authorization: {mode: AlwaysAllow}":                 "with authorization.mode: AlwaysAllow, whoever",
		"rotateCertificates: false":                          "locked out",
		"serverTLSBootstrap: false":                          "kubectl logs",

		"{maxPods: 50, authorization: {mode: Webhook}, rotateCertificates: true, authentication: {anonymous: {enabled: false}, x509: null}}": "[]",
	} {
		if got := fmt.Sprint(lostProtections(must.Get(decodeSettings([]byte(text)))(t))); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}
