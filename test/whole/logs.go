package whole

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/hactl/hactl/test/hostcluster"
)

// LogsScript returns a script that prints the objects and warnings of the namespaces, and the last lines of
// their pods' logs. kubectl is the command with its flags.
func LogsScript(kubectl string, namespaces ...string) string {
	return fmt.Sprintf(`exec 2>&1; for ns in %s; do k="%s --request-timeout=10s -n $ns"
		$k get pods,services,persistentvolumeclaims -o wide || break; $k get events --field-selector=type=Warning
		for pod in $($k get pods -o name); do $k logs --prefix --tail=30 $pod | cut -c-400; done; done`, strings.Join(namespaces, " "), kubectl)
}

// Logs runs LogsScript on the first master.
func (c *Cluster) Logs(ctx context.Context, namespaces ...string) string {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	out, err := c.Exec(ctx, c.Masters[0], "sh", "-c", LogsScript(hostcluster.Kubectl+" --kubeconfig "+adminConf, namespaces...))
	return fmt.Sprintf("=== logs (%v)\n%s", err, out)
}
