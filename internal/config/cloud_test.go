package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestCloudProvider(t *testing.T) {
	for fields, want := range map[string]string{
		"cloudProvider: external": "[]",
		"cloudProvider: aws":      "must be external",
		"cloudProvider: external\naddons: {loadBalancer: {enabled: true, addresses: [10.0.0.200/32]}}": "both serve the same Services",
	} {
		c, err := Parse("cluster.yaml", []byte("apiVersion: hactl/v1\nkind: Cluster\nname: a\nmasters: [{name: m1, address: 10.0.0.1}]\n"+fields))
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(c.HasCloud(), c.Warnings())
		}
		if !strings.Contains(got, want) || strings.HasPrefix(got, "false") {
			t.Errorf("%s: %s", fields, got)
		}
	}
}
