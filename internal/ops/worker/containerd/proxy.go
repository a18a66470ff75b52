package containerd

import "strings"

// The proxy's variables are in a file that only root can read: systemctl show tells everybody what a unit's
// Environment has, but only the name of its EnvironmentFile.
const (
	proxyFile   = "/etc/containerd/hactl-proxy.env"
	proxyDropIn = "/etc/systemd/system/containerd.service.d/hactl-proxy.conf"
	proxyMark   = ownMark + "proxy in cluster.yaml; changes are lost.\n"
)

// planProxy plans the files that give containerd's unit these variables, or their removal.
func (e *Edit) planProxy(env []string) error {
	e.obsolete = append(e.obsolete, own(e.layout, proxyDropIn, proxyFile)...)
	if len(env) == 0 {
		return nil
	}
	if err := e.planFile(file{proxyFile, []byte(proxyMark + strings.Join(env, "\n") + "\n"), 0o600}, "the proxy's settings are new"); err != nil {
		return err
	}
	// With the dash, containerd also starts between the removal of the file and systemd's reload.
	return e.planFile(file{proxyDropIn, []byte(proxyMark + "[Service]\nEnvironmentFile=-" + proxyFile + "\n"), 0o644}, "it uses the proxy")
}
