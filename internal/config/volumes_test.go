package config

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestVolumeBackup(t *testing.T) {
	const file = `{apiVersion: hactl/v1, kind: Cluster, name: prod, masters: [{name: m1, address: 10.0.0.11}],
  etcd: {backup: {to: ["s3://bucket/etcd", "dir:///mnt/etcd"], s3: {credentialsFile: /etcd}}}, addons: {storage: {enabled: true, backup: {%s}}}}`
	for setting, want := range map[string]string{
		`to: "dir:///mnt/etcd2"`:                              "<nil>",
		`to: "s3://bucket/v", s3: {credentialsFile: /own}`:    "<nil>",
		`to: "s3://bucket/v", s3: {credentialsFile: /etcd}`:   "keys of its own",
		`to: "s3://bucket", s3: {credentialsFile: /own}`:      "must be apart",
		`to: "dir:///mnt"`:                                    "must be apart",
		`to: "dir:///opt/local-path-provisioner/copies"`:      "must be apart",
		`to: "s3://bucket/v", s3: {credentialsFile: ./local}`: "<nil>",
		`every: 1h`: "addons.storage.backup.to",
	} {
		c, err := Parse("cluster.yaml", fmt.Appendf(nil, file, setting))
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %s", setting, err, want)
		}
		if err == nil && c.ForPractice().Addons.Storage.Backup != (VolumeBackup{}) {
			t.Error("a practice copy has production's destination")
		}
	}
}

func TestALongPauseIsValidButEndangersProbes(t *testing.T) {
	for pause, want := range map[time.Duration]int{10 * time.Second: 0, 11 * time.Second: 1} {
		c := parsed(t, example)
		c.Addons.Storage.Enabled, c.Addons.Storage.Backup = true, VolumeBackup{To: "dir:///share", MaxPause: pause}
		if err, warnings := c.Validate(), c.Warnings(); err != nil || len(warnings) != want {
			t.Errorf("%v: %v, with the warnings %v", pause, err, warnings)
		}
	}
}
