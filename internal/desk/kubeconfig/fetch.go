package kubeconfig

import (
	"context"
	"fmt"
)

// Fetch gets the administrator's credentials from a master, and passes them to Write as o.Admin. output runs
// a command there as root, like remote.Host's Output.
func Fetch(ctx context.Context, output func(context.Context, ...string) ([]byte, error), o Options) (changed bool, err error) {
	if o.Admin, err = output(ctx, "hactl", "kubeconfig"); err != nil {
		return false, fmt.Errorf("get the administrator's kubeconfig: %w", err)
	}
	return Write(o)
}
