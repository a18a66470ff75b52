package worker

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config/kubeletconf"
	"github.com/hactl/hactl/test/must"
)

func TestEvictionThresholds(t *testing.T) {
	const one, fine = "evictionHard: {memory.available: 500Mi}\n", "[] <nil>"
	for text, want := range map[string]string{
		one: "off for nodefs.available, nodefs.inodesFree, imagefs.available, imagefs.inodesFree; add mergeDefault",
		one + "mergeDefaultEvictionSettings: true":  fine,
		one + "mergeDefaultEvictionSettings: false": fine,
		"evictionSoft: {memory.available: 7.5%}":    fine,
		"evictionSoft: {nodefs.available: 0%}":      fine,
		"evictionSoft: {nodefs.available: 1Gi}":     "add evictionSoftGracePeriod: {nodefs.available: 1m}",
		"evictionHard: {memory: 1Gi}":               "want one of memory.available",
		"evictionHard: {memory.available: 500MB}":   "want an amount",
		"evictionHard: {memory.available: <5%}":     "want an amount",
		"evictionHard: {memory.available: '0'}":     "0% for none",
	} {
		own, err := decodeSettings([]byte(text))
		must.Do(t, err)
		_, err = kubeletConfiguration([]byte("evictionSoftGracePeriod: {memory.available: 1m}"), machine{}, own)
		if got := fmt.Sprint(kubeletconf.LostThresholds(own), err); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}
