package rollout

import "os"

// upgradeVariable tells the hactl bootstrap that an upgrade starts who its caller is. A flag would stop an
// older hactl in a rollback.
const upgradeVariable = "HACTL_STARTED_BY_UPGRADE"

// StartedByUpgrade reports whether `hactl upgrade work`, of any release, has started this process.
func StartedByUpgrade(getenv func(string) string) bool {
	return getenv(upgradeVariable) != "" || isUpgradeProcess(os.Getppid())
}
