package kubeletconf

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"
)

// The signals of pkg/kubelet/eviction: those with a default threshold, and all.
var (
	defaultSignals = []string{"memory.available", "nodefs.available", "nodefs.inodesFree", "imagefs.available", "imagefs.inodesFree"}
	allSignals     = slices.Concat(defaultSignals, []string{"containerfs.available", "containerfs.inodesFree", "allocatableMemory.available", "pid.available"})
)

// LostThresholds warns of the defaults that evictionHard turns off. hactl does not turn them on itself, because a
// running node with a full disk would then evict its pods in an upgrade.
func LostThresholds(settings Settings) []string {
	hard, _ := settings["evictionHard"].(Settings)
	lost := slices.DeleteFunc(slices.Clone(defaultSignals), func(signal string) bool { return hard[signal] != nil })
	if len(hard) == 0 || len(lost) == 0 || settings["mergeDefaultEvictionSettings"] != nil {
		return nil
	}
	return []string{"evictionHard turns eviction off for " + strings.Join(lost, ", ") +
		"; add mergeDefaultEvictionSettings: true to keep their defaults, or false if you mean it"}
}

// CheckThresholds returns an error for the thresholds with which the kubelet does not start.
func CheckThresholds(settings Settings) error {
	var faults []error
	grace, _ := settings["evictionSoftGracePeriod"].(Settings)
	for _, field := range []string{"evictionHard", "evictionSoft"} {
		thresholds, _ := settings[field].(Settings)
		for _, signal := range slices.Sorted(maps.Keys(thresholds)) {
			switch value, isSet := thresholds[signal].(string); {
			case !isSet:
			case !slices.Contains(allSignals, signal):
				faults = append(faults, fmt.Errorf("%s has %q: want one of %s", field, signal, strings.Join(allSignals, ", ")))
			case !isThreshold(value):
				faults = append(faults, fmt.Errorf("%s.%s is %q: want an amount such as 500Mi or 10%%, or 0%% for none", field, signal, value))
			case field == "evictionSoft" && grace[signal] == nil && value != "0%" && value != "100%":
				faults = append(faults, fmt.Errorf("evictionSoft.%s needs a grace period: add evictionSoftGracePeriod: {%[1]s: 1m}", signal))
			}
		}
	}
	return errors.Join(faults...)
}

func isThreshold(text string) bool {
	if number, relative := strings.CutSuffix(text, "%"); relative {
		percent, err := strconv.ParseFloat(number, 64)
		return err == nil && percent >= 0 && percent <= 100
	}
	amount, err := resource.ParseQuantity(text)
	return err == nil && amount.Sign() > 0
}
