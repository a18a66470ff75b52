package master

import "strings"

var shortNames = map[string]string{
	"etcd":       Etcd,
	"lb":         Balancer,
	"egress":     Egress,
	"agent":      Agent,
	"apiserver":  APIServer,
	"scheduler":  "kube-scheduler",
	"kcm":        "kube-controller-manager",
	"controller": "kube-controller-manager",
}

// FullName returns the name of the unit or singleton that a user typed, perhaps in its short form.
func FullName(typed string) string {
	typed = strings.TrimSuffix(typed, ".service")
	if full, ok := shortNames[typed]; ok {
		return full
	}
	return typed
}
