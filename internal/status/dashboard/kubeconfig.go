package dashboard

import (
	"cmp"
	"errors"
	"os"
	"strings"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/pki"
)

// AgentsIn returns the masters' agents in a kubeconfig file, which must be that of user.
func AgentsIn(file, user string) ([]Agent, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	all, err := pki.ParseKubeconfigs(data)
	if err == nil && (len(all) == 0 || all[0].User != user) {
		err = errors.New("it is for another user")
	}
	var agents []Agent
	for _, k := range all {
		conf, terr := k.TLS()
		err = cmp.Or(err, terr)
		agents = append(agents, Agent{Master: k.Cluster, Address: strings.TrimPrefix(k.Server, "https://"), TLS: conf})
	}
	if err != nil {
		return nil, exitcode.Errorf(exitcode.Usage, "%s is not a kubeconfig for the dashboard: %w", file, err).WithHint("on a master: hactl kubeconfig --user dashboard > FILE")
	}
	return agents, nil
}
