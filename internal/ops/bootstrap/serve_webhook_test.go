package bootstrap

import (
	"slices"
	"testing"

	"github.com/hactl/hactl/internal/status"
)

func TestTheWebhookThatHoldsUpAStartIsNamed(t *testing.T) {
	const text = "ValidatingWebhookConfiguration dead is in the way"
	r := &status.Report{
		APIServers: []status.APIServer{{Master: m1, Ready: status.No}},
		Reasons:    []status.Reason{{Code: status.CodeAdmissionBlocked, Object: status.TaskStart, Text: text}},
	}
	if waits := notServing(r, m1); !slices.Contains(waits, text) {
		t.Errorf("it waits for %q", waits)
	}
}
