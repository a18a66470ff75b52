package config

import (
	"regexp"
	"strings"

	"github.com/hactl/hactl/internal/base/secret"
)

// emptyMeans has the fields in which "" or 0 is not "none", as its writer may think, but stands for a default.
var emptyMeans = map[string]string{
	"apiServer.oidc.usernamePrefix": `oidc:; for no prefix, write "-"`,
	"apiServer.oidc.groupsPrefix":   `oidc:; for no prefix, write "-"`,
	"apiServer.oidc.usernameClaim":  "sub",
	"apiServer.podAccess":           "the default of this apiVersion; for none, write " + PodsStock,
	"nodeFailover":                  "the default of this apiVersion; for none, write off",
	"security.configMaps":           "strict in a new cluster, and legacy in an older or adopted one",
	"security.singletons":           "strict in a new cluster, and legacy in an older or adopted one",
	"etcd.defrag":                   "50%; for none, write " + DefragNever,
	"etcd.backup.rehearse":          "24h; for none, write " + RehearseNever,
	"etcd.backup.s3.endpoint":       "Amazon's server",
	"frontDoor.vipHooks.timeout":    "10s",

	"addons.dns.replicas":                 "2; for none, write enabled: false",
	"addons.storage.path":                 "/opt/local-path-provisioner",
	"addons.storage.backup.every":         "15m",
	"addons.storage.backup.daily":         "7",
	"addons.storage.backup.maxPause":      "3s",
	"addons.storage.backup.s3.endpoint":   "Amazon's server",
	"addons.logging.elasticsearch.index":  "hactl-logs",
	"addons.logging.storage.size":         "10Gi",
	"addons.logging.storage.retention":    "168h",
	"addons.monitoring.storage.size":      "10Gi",
	"addons.monitoring.storage.retention": "168h",
}

var (
	// secretField matches the paths of the fields and flags that name a file or an object with a secret.
	secretField = regexp.MustCompile(`^token(\.file)?$|(ssh\.key|credentials(File|Secret)|tokenAuthFile)$|` +
		`\.extraArgs\.(.*(key|key-?file|kubeconfig)|token-auth-file|encryption-provider-config)$`)
	// fileContent matches several lines, JSON, base64, and the variables for S3.
	fileContent = regexp.MustCompile(`\n.|^\{|[A-Za-z0-9+/]{100}|(?i:secret_access_key *=)`)
)

// isSecretItself reports whether a field that should name a secret's file certainly has the secret instead.
func isSecretItself(path, value string) bool {
	isLogin := strings.HasSuffix(path, ".credentialsFile") && strings.Contains(value, ":")
	isSecret := secret.Kind(value) != "" || fileContent.MatchString(value) || isLogin
	return isSecret && !secret.IsName(value) && secretField.MatchString(path)
}

// mayBeSecret reports whether a fault must not quote its value.
func mayBeSecret(f *FieldError) bool {
	isNoName := secretField.MatchString(f.Path) && !secret.IsName(f.Value)
	return isNoName || secret.Kind(f.Value) != "" || urlLogin.MatchString(f.Value)
}
