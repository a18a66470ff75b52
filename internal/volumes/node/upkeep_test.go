package node

import (
	"testing"
	"time"
)

func TestWhichMountsArePartitions(t *testing.T) {
	for mount, want := range map[string]bool{
		"31 1 8:3 / /var rw,relatime shared:2 - xfs /dev/sda3 rw,attr2":                              true,
		"32 1 0:35 /@/var /var rw - btrfs /dev/sda2 rw,subvolid=263,subvol=/@/var":                   true,
		"33 1 0:35 /@/srv/share /mnt rw - btrfs /dev/sda2 rw,subvolid=264,subvol=/@/srv":             false,
		"34 1 254:0 /tmp/share /mnt rw master:1 - ext4 /dev/vda rw":                                  false,
		"35 1 0:52 / /mnt rw shared:9 - nfs4 nas:/export rw,vers=4.2":                                false,
		"36 1 0:53 / /mnt rw - fuse.glusterfs nas:/volume rw,user_id=0,default_permissions,max_read": false,
		"": false,
	} {
		if isPartition(mount+"\n") != want {
			t.Errorf("%q: want %v", mount, want)
		}
	}
}

func TestAFailedCheckIsRepeatedEverMoreRarely(t *testing.T) {
	for failures, hours := range map[int]time.Duration{0: 24, 1: 1, 2: 2, 5: 16, 6: 24, 1000: 24} {
		var j job
		j.state.Upkeep.Failures = failures
		for _, off := range []time.Duration{-30 * time.Minute, 30 * time.Minute} {
			if j.state.Tested = time.Now().Add(-hours*time.Hour - off); j.maintenanceDue() != (off > 0) {
				t.Errorf("after %d failures and %v: due %v", failures, hours*time.Hour+off, j.maintenanceDue())
			}
		}
	}
}
