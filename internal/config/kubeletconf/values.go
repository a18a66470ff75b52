package kubeletconf

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"
)

// choices are the values of some fields, from pkg/kubelet/apis/config and the kubelet's managers.
var choices = map[string]string{
	"cgroupDriver": "systemd cgroupfs",
	"configMapAndSecretChangeDetectionStrategy": "Watch Cache Get",
	"cpuManagerPolicy":                          "none static",
	"hairpinMode":                               "promiscuous-bridge hairpin-veth none",
	"memoryManagerPolicy":                       "None Static",
	"topologyManagerPolicy":                     "none best-effort restricted single-numa-node",
	"topologyManagerScope":                      "container pod",
}

// mayBeNegative are the numbers for which that has a meaning.
var mayBeNegative = []string{"evictionMaxPodGracePeriod", "nodeStatusMaxImages", "oomScoreAdj", "podPidsLimit"}

// CheckValues returns an error for the usual mistakes in values that have the right type.
func CheckValues(settings Settings) error {
	faults := []error{CheckThresholds(settings)}
	wrong := func(path string, value any, want string) {
		faults = append(faults, fmt.Errorf("%s is %s: want %s", path, describeValue(value), want))
	}
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		switch value := settings[name].(type) {
		case string:
			if all := strings.Fields(choices[name]); len(all) > 0 && !slices.Contains(all, value) {
				wrong(name, value, "one of "+strings.Join(all, ", "))
			}
		case float64:
			if value < 0 && !slices.Contains(mayBeNegative, name) {
				wrong(name, value, "0 or more")
			}
		}
	}
	amounts := Settings{"containerLogMaxSize": settings["containerLogMaxSize"]}
	for _, name := range []string{"kubeReserved", "systemReserved"} {
		reserved, _ := settings[name].(Settings)
		for _, what := range slices.Sorted(maps.Keys(reserved)) {
			amounts[name+"."+what] = reserved[what]
			if !slices.Contains([]string{"cpu", "memory", "ephemeral-storage", "pid"}, what) {
				faults = append(faults, fmt.Errorf("%s has %q: want cpu, memory, ephemeral-storage or pid", name, what))
			}
		}
	}
	for _, path := range slices.Sorted(maps.Keys(amounts)) {
		if text, set := amounts[path].(string); set && !isAmount(text) {
			wrong(path, text, "an amount such as 500m or 1Gi")
		}
	}
	gc := Merge(Settings{"imageGCLowThresholdPercent": 80.0, "imageGCHighThresholdPercent": 85.0}, settings)
	low, _ := gc["imageGCLowThresholdPercent"].(float64)
	if high, set := gc["imageGCHighThresholdPercent"].(float64); set && high != min(max(high, low+1), 100) {
		wrong("imageGCHighThresholdPercent", high, fmt.Sprintf("more than imageGCLowThresholdPercent, which is %v, and at most 100", low))
	}
	return errors.Join(faults...)
}

func isAmount(text string) bool {
	amount, err := resource.ParseQuantity(text)
	return err == nil && amount.Sign() >= 0
}
