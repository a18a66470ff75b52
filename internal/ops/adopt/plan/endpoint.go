package plan

import (
	"net"
	"strconv"
)

// Endpoint returns host:port of the control-plane endpoint in a ClusterConfiguration, if any. port is the API server's.
func Endpoint(clusterConfiguration string, port int) string {
	s, _ := settingsOf(clusterConfiguration)
	if _, _, err := net.SplitHostPort(s.ControlPlaneEndpoint); err == nil || s.ControlPlaneEndpoint == "" {
		return s.ControlPlaneEndpoint
	}
	return net.JoinHostPort(EndpointHost(clusterConfiguration), strconv.Itoa(port))
}
