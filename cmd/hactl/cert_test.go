package main

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestTheStepsAfterRenewingCAsAreInTheManualsOrder(t *testing.T) {
	page, err := os.ReadFile("../../docs/certificates.md")
	_, rest, shown := strings.Cut(string(page), afterRenewingCAs)
	if err != nil || !shown {
		t.Fatalf("the manual does not show the hint (%v)", err)
	}
	commands := regexp.MustCompile(`hactl (join|bootstrap|kubeconfig)|kubectl`)
	hinted := commands.FindAllString(afterRenewingCAs, -1)
	if want := commands.FindAllString(rest, 4); !slices.Equal(hinted, want) {
		t.Errorf("the hint has %q, and the manual %q", hinted, want)
	}
}
