package access

import (
	"fmt"
	"io"
	"net"
	"strconv"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
)

// warnOfOneMaster says that a kubeconfig for this master's balancer fails with this master, and what
// would not.
func warnOfOneMaster(l layout.Layout, warnings io.Writer, c *config.Cluster) {
	if len(c.Masters) < 2 { // then everything does
		return
	}
	local := net.JoinHostPort("127.0.0.1", strconv.Itoa(c.FrontDoor.Port))
	balancer := "hactl lb run --root ~/.hactl --ca-file ca.crt --listen " + local
	for _, m := range c.Masters {
		balancer += " --backend " + c.APIServerAddress(m)
	}
	fmt.Fprintf(warnings, `this kubeconfig depends on one master: while this one is off, every call fails
try: in cluster.yaml, frontDoor.vip (a free address, which hactl moves among the masters) or frontDoor.host (your own
     load balancer or DNS name); then hactl bootstrap on each master, and this command again
or:  hactl kubeconfig --server https://%s, and on the client, with a copy of %s/ca.crt:
     %s
`, local, l.PKI(), balancer)
}
