package worker

import (
	"strings"
	"testing"
)

func TestIgnoredKubeletSettingsAreNamed(t *testing.T) {
	for text, want := range map[string]string{
		"": "",
		"\ufeff---\r\nkind: KubeletConfiguration\r\nmaxPods: 50\r\nevictionHard: {memory.available: 1Gi}\r\n---\r\n": "",
		"maxpods: 50\n":                     "the kubelet ignores maxpods; write maxPods",
		"max-pods: 50\n":                    "max-pods is no field of KubeletConfiguration that hactl knows; a kubelet that does not know it ignores it",
		"maxPods: 50\n---\npodPidsLimit: 9": "podPidsLimit is not read, because it follows a line ---",
	} {
		if got := strings.Join(ignoredSettings([]byte(text)), "\n"); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
