package kube

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
)

// An outcome is what follows if extraArgs gives a flag the value. With none of the other fields, the user's value
// simply replaces ours, which does only what it says.
type outcome struct {
	value   string
	runs    string // the flag's values on the command line, if ours stays
	warning string
	refusal string // of config validate
}

var tlsOutcomes = map[string]outcome{
	"tls-min-version":   {value: "VersionTLS11", warning: "no longer safe"},
	"tls-cipher-suites": {value: "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", warning: "does not start"},
	"profiling":         {value: "true", warning: "pprof"},
	"emulated-version":  {value: "1.34"}, // an upgrade's plan considers it
}

var apiServerOutcomes = map[string]outcome{
	"advertise-address":        {value: "10.245.1.11", refusal: "the address of one"},
	"bind-address":             {value: "127.0.0.1", refusal: "own master's address"},
	"secure-port":              {value: "443", refusal: "apiServer.port"},
	"endpoint-reconciler-type": {value: "master-count", warning: "kubernetes Service"},
	"tls-cert-file":            {value: "/srv/a", warning: "tls-sni-cert-key"},
	"tls-private-key-file":     {value: "/srv/a", warning: "tls-sni-cert-key"},
	"service-cluster-ip-range": {value: "10.97.0.0/16", warning: "kubernetes.serviceCIDR"},
	"allow-privileged":         {value: "false", warning: "kube-proxy"},
	"enable-admission-plugins": {value: "AlwaysPullImages", runs: "AlwaysPullImages,NodeRestriction", warning: "without DenyServiceExternalIPs"},

	"etcd-servers":               {value: "https://etcd.example.com:2379", warning: "backups"},
	"etcd-cafile":                {value: "/srv/a", warning: "its own CA"},
	"etcd-certfile":              {value: "/srv/a", warning: "its own CA"},
	"etcd-keyfile":               {value: "/srv/a", warning: "its own CA"},
	"etcd-healthcheck-timeout":   {value: "2s"},
	"etcd-readycheck-timeout":    {value: "2s"},
	"encryption-provider-config": {value: "/srv/a", warning: "Secrets cannot be read"},

	"encryption-provider-config-automatic-reload": {value: "false", warning: "secrets rotate"},

	"client-ca-file":                     {value: "/srv/a", warning: "locked out"},
	"authentication-config":              {value: "", warning: "anonymous requests"},
	"enable-bootstrap-token-auth":        {value: "false", warning: "no node can join"},
	"token-auth-file":                    {value: "/srv/a", warning: "tokenAuthFile has no effect"},
	"requestheader-client-ca-file":       {value: "/srv/a", warning: "aggregated APIs"},
	"requestheader-allowed-names":        {value: "", warning: "no names admit all"},
	"requestheader-username-headers":     {value: "X-User", warning: "X-Remote-User"}, // the user's proxy may let clients send ours
	"requestheader-group-headers":        {value: "X-Group", warning: "X-Remote-Group"},
	"requestheader-extra-headers-prefix": {value: "X-Extra-", warning: "X-Remote-Extra-"},
	"authorization-mode":                 {value: "", warning: "may do everything"},
	"authorization-config":               {value: "/srv/a", refusal: "either this file"},
	"authorization-policy-file":          {value: "/srv/a", warning: "abacPolicyFile has no effect"},

	"service-account-issuer":                  {value: "https://id.example.com", runs: "https://id.example.com " + serviceAccountIssuer},
	"service-account-key-file":                {value: "/srv/a", runs: "/srv/a /etc/kubernetes/pki/sa.pub"},
	"service-account-signing-key-file":        {value: "/srv/a", warning: "are refused"},
	"service-account-lookup":                  {value: "false", warning: "stays valid"},
	"service-account-extend-token-expiration": {value: "true", warning: "a year"},

	"kubelet-certificate-authority":   {value: "", warning: "do not verify"},
	"kubelet-client-certificate":      {value: "/srv/a", warning: "kubectl logs"},
	"kubelet-client-key":              {value: "/srv/a", warning: "kubectl logs"},
	"kubelet-preferred-address-types": {value: "Hostname,InternalIP", warning: "put InternalIP first"},
	"proxy-client-cert-file":          {value: "/srv/a", warning: "aggregated APIs"},
	"proxy-client-key-file":           {value: "/srv/a", warning: "aggregated APIs"},
	"egress-selector-config-file":     {value: "/srv/a", warning: "tunnels"},
	"peer-ca-file":                    {value: "/srv/a"},

	"audit-policy-file":       {value: "", warning: "nothing is written"},
	"audit-log-path":          {value: "", warning: "no audit log"},
	"audit-log-maxage":        {value: "1"},
	"audit-log-maxbackup":     {value: "1"},
	"audit-log-maxsize":       {value: "1"},
	"request-timeout":         {value: "20s"},
	"goaway-chance":           {value: "0"},
	"shutdown-delay-duration": {value: "0s", warning: "need 4s"},

	"shutdown-watch-termination-grace-period": {value: "2s"},
}

var singletonOutcomes = map[string]outcome{
	"kubeconfig":                   {value: "/srv/a", warning: "loss of a master"},
	"authentication-kubeconfig":    {value: "/srv/a", warning: "metrics"},
	"authorization-kubeconfig":     {value: "/srv/a", warning: "metrics"},
	"client-ca-file":               {value: "/srv/a", warning: "metrics"},
	"requestheader-client-ca-file": {value: "/srv/a", warning: "metrics"},
	"requestheader-allowed-names":  {value: "", warning: "metrics"},
	"tls-cert-file":                {value: "/srv/a"}, // hactl connects on loopback, and does not verify it
	"tls-private-key-file":         {value: "/srv/a"},
	"leader-elect":                 {value: "true", warning: "take-over"},
	"bind-address":                 {value: "10.245.1.11", refusal: "loopback"},
	"secure-port":                  {value: "1234", refusal: "healthURL"},

	"controllers":                      {value: "*,-ttl", runs: "*,-ttl,bootstrapsigner,tokencleaner"},
	"use-service-account-credentials":  {value: "false", warning: "lose their permissions"},
	"cluster-name":                     {value: "other"},
	"cluster-cidr":                     {value: "10.1.0.0/16", warning: "kubernetes.clusterCIDR"},
	"service-cluster-ip-range":         {value: "10.2.0.0/16", warning: "serviceCIDR"},
	"allocate-node-cidrs":              {value: "false", refusal: "addons.network needs"},
	"root-ca-file":                     {value: "/srv/a", warning: "do not trust"},
	"service-account-private-key-file": {value: "/srv/a", warning: "are refused"},
	"cluster-signing-cert-file":        {value: "/srv/a", warning: "locked out"},
	"cluster-signing-key-file":         {value: "/srv/a", warning: "locked out"},
	"flex-volume-plugin-dir":           {value: "/srv/a"},
	"terminated-pod-gc-threshold":      {value: "12500"},
}

// withEveryFlag returns clusters in which, together, hactl sets every flag that it knows.
func withEveryFlag() []*config.Cluster {
	full, own, dev := three(), three(), loopback(3)
	full.APIVersion, full.Addons.Network.Enabled, full.Kubernetes.Version = config.V1, true, "v1.37.3"
	full.Kubernetes.Emulation = config.Emulating("v1.36.3")
	full.APIServer.TokenAuthFile = "/etc/hactl/tokens.csv"
	abac := three()
	abac.APIServer.AuthorizationModes, abac.APIServer.ABACPolicyFile = []string{"Node", "RBAC", "ABAC"}, "/etc/hactl/abac.jsonl"
	own.APIServer.AuthorizationFile = "/etc/hactl/authorization.yaml"
	return []*config.Cluster{full, abac, own, dev}
}

// overriding returns a copy of c in which components[i] has these extraArgs.
func overriding(c *config.Cluster, i int, extra map[string]string) *config.Cluster {
	d := *c
	d.Singletons = slices.Clone(c.Singletons)
	if i == 0 {
		d.APIServer.ExtraArgs = extra
	} else {
		d.Singletons[i-1].ExtraArgs = extra
	}
	return &d
}

// valuesOf returns all values of a flag of components[i], with spaces between them.
func valuesOf(t *testing.T, c *config.Cluster, i int, flag string) string {
	var all []string
	for _, arg := range must.Get(components[i](layout.Layout{}, c, "m1"))(t) {
		if value, is := strings.CutPrefix(arg, "--"+flag+"="); is {
			all = append(all, value)
		}
	}
	return strings.Join(all, " ")
}

func says(faults []*config.FieldError, want string) bool {
	return (len(faults) == 0) == (want == "") && strings.Contains(fmt.Sprint(faults), want)
}

// Whoever gives a component a new flag must decide what an override does, and enter that above.
func TestEveryFlagOfOursIsClassified(t *testing.T) {
	seen := map[string]bool{}
	for i, outcomes := range []map[string]outcome{apiServerOutcomes, singletonOutcomes, singletonOutcomes} {
		outcomes, tried := maps.Clone(outcomes), map[string]bool{}
		maps.Copy(outcomes, tlsOutcomes)
		for _, plain := range withEveryFlag() {
			for flag, ours := range args(t, components[i], layout.Layout{}, plain) {
				want, classified := outcomes[flag]
				if !classified {
					t.Errorf("nobody has decided what it does to override --%s", flag)
				}
				if tried[flag] || !classified {
					continue
				}
				tried[flag], seen[flag] = true, true
				c := overriding(plain, i, map[string]string{flag: want.value})
				if faults := append(config.FieldErrors(c.Validate()), c.Unusable()...); !says(faults, want.refusal) {
					t.Errorf("--%s=%s: faults %v, want %q", flag, want.value, faults, want.refusal)
				}
				if want.refusal != "" {
					continue
				}
				if got := Hazards(c); !says(got, want.warning) {
					t.Errorf("--%s=%s: warnings %v, want %q", flag, want.value, got, want.warning)
				}
				if got := valuesOf(t, c, i, flag); got != cmp.Or(want.runs, want.value) {
					t.Errorf("--%s=%s: it runs with %q", flag, want.value, got)
				}
				repeated := overriding(plain, i, map[string]string{flag: ours})
				if got := valuesOf(t, repeated, i, flag); got != ours {
					t.Errorf("--%s=%s, our own value: it runs with %q", flag, ours, got)
				}
			}
		}
	}
	// A flag that hactl only sets under some condition must not escape.
	setter := regexp.MustCompile(`\bf\.(?:set|list|bool|int|duration|repeat)\("([^"]+)"`)
	for _, file := range must.Get(filepath.Glob("*.go"))(t) {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		for _, m := range setter.FindAllStringSubmatch(must.ReadFile(t, file), -1) {
			if !seen[m[1]] {
				t.Errorf("%s sets --%s, which no cluster of withEveryFlag has", file, m[1])
			}
		}
	}
}

func TestHazardsNameFlagsThatExist(t *testing.T) {
	var known []string
	for _, file := range must.Get(filepath.Glob("testdata/flags/*"))(t) {
		known = append(known, strings.Fields(must.ReadFile(t, file))...)
	}
	for _, z := range slices.Concat(host{cluster: three()}.apiServerHazards(nil), singletonHazards(nil), tlsHazards(nil)) {
		for _, flag := range entries(z.flags) {
			if !slices.Contains(known, flag) {
				t.Errorf("no component has --%s", flag)
			}
		}
	}
}

func flagMap(text string) map[string]string {
	extra := map[string]string{}
	for pair := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(pair, "=")
		extra[name] = value
	}
	return extra
}

func TestOverridesThatActOnOtherFlags(t *testing.T) {
	const api, scheduler, manager = 0, 1, 2
	for _, c := range []struct {
		of                         int
		extra, flag, runs, warning string
	}{
		{api, "", enablePlugins, "NodeRestriction,DenyServiceExternalIPs", ""},
		{api, "enable-admission-plugins=DenyServiceExternalIPs,Priority", enablePlugins, "DenyServiceExternalIPs,Priority,NodeRestriction", ""},
		{api, "enable-admission-plugins=NodeRestriction", enablePlugins, "NodeRestriction", "without DenyServiceExternalIPs"}, // as after an adoption
		{api, "enable-admission-plugins=", enablePlugins, "NodeRestriction", "without DenyServiceExternalIPs"},
		{api, "disable-admission-plugins=DenyServiceExternalIPs", enablePlugins, "NodeRestriction", ""},
		{api, "enable-admission-plugins=AlwaysPullImages disable-admission-plugins=DenyServiceExternalIPs", enablePlugins, "AlwaysPullImages,NodeRestriction", ""},
		{api, "enable-admission-plugins=DenyServiceExternalIPs disable-admission-plugins=NodeRestriction", enablePlugins, denyExternalIPs,
			"without NodeRestriction"},
		{api, "disable-admission-plugins=ValidatingAdmissionPolicy", "", "", "ConfigMaps"},
		{api, "disable-admission-plugins=ServiceAccount", "", "", "no token"},
		{api, "api-audiences=vault", "api-audiences", "vault," + serviceAccountIssuer, ""},
		{api, "api-audiences=", "api-audiences", "", ""},
		{api, "service-account-key-file=/srv/a service-account-signing-key-file=/srv/b", publicKeyFlag, "/srv/a", "hactl's key are refused"},
		{api, "authentication-config=/srv/a anonymous-auth=False", "", "", "no API server ready"},
		{api, "authorization-mode=Node,RBAC,AlwaysAllow", "", "", "may do everything"},
		{api, "authorization-mode=RBAC", "", "", "keep both"},
		{api, "authorization-mode=RBAC,Node", "", "", ""},
		{api, "etcd-prefix=/k8s", "", "", "seems empty"},
		{api, "etcd-servers-overrides=/events#https://a.example.com:2379", "", "", "backups"},
		{api, "audit_log_path=", "", "", "no audit log"},
		{api, "audit-log-path=/var/log/a.log etcd-prefix=registry/ profiling=False client-ca-file=/etc/kubernetes/pki/ca.crt", "", "", ""},
		{api, "shutdown-delay-duration=1m", "", "", ""},
		{api, "tls-min-version=VersionTLS13 tls-cipher-suites=TLS_AES_256_GCM_SHA384 kubelet-preferred-address-types=InternalIP", "", "", ""},
		{api, "tls-cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_RSA_WITH_AES_128_GCM_SHA256", "", "", "forward secrecy"},
		{scheduler, "config=/srv/a", "", "", "kubeconfig: " + layout.Layout{}.Kubeconfig("scheduler")},
		{scheduler, "master=https://10.245.1.11:6444", "", "", "loss of a master"},
		{manager, "controllers=-ttl", "", "", "without *"},
		{manager, "controllers=*,-tokencleaner", "controllers", "*,-tokencleaner,bootstrapsigner", "no longer deleted"},
		{manager, "controllers=*,-csrsigning", "", "", "no node can join"},
	} {
		cluster := overriding(three(), c.of, flagMap(c.extra))
		if got := valuesOf(t, cluster, c.of, c.flag); got != c.runs {
			t.Errorf("%s: --%s is %q, want %q", c.extra, c.flag, got, c.runs)
		}
		if got := Hazards(cluster); !says(got, c.warning) {
			t.Errorf("%s: warnings %v, want %q", c.extra, got, c.warning)
		}
	}
}

func TestHazardsOfFields(t *testing.T) {
	for _, c := range append(withEveryFlag(), three().ForPractice(), config.Default()) {
		if got := Hazards(c); len(got) > 0 {
			t.Errorf("without overrides: %v", got)
		}
	}
	for want, a := range map[string]config.APIServer{
		"apiServer.authorizationModes: \"RBAC\"": {AuthorizationModes: []string{"RBAC"}},
		"oidc has no effect":                     {OIDC: &config.OIDC{}, ExtraArgs: flagMap("authentication-config=/srv/a")},
		"authorizationModes has no effect":       {AuthorizationModes: []string{"Node", "RBAC", "ABAC"}, ExtraArgs: flagMap("authorization-mode=Node,RBAC")},
	} {
		c := three()
		c.APIServer = a
		if got := Hazards(c); !says(got, want) {
			t.Errorf("%v, want %q", got, want)
		}
	}
}

func TestNewHazards(t *testing.T) {
	for _, c := range [][3]string{
		{"", "profiling=true", "pprof"},
		{"profiling=true", "profiling=true v=2", ""},
		{"", "service-account-issuer=https://a.example.com", ""},
		{"service-account-issuer=" + serviceAccountIssuer + " etcd-prefix=/registry", "", ""},
		{"service-account-issuer=https://a.example.com", "service-account-issuer=https://b.example.com", "tokens are refused"},
		{"service-account-issuer=https://a.example.com", "", "tokens are refused"},
		{"service-account-signing-key-file=/srv/a", "", "may be refused"},
		{"etcd-prefix=/k8s", "", "seems empty"},
		{"encryption-provider-config=/srv/a", "", "cannot be read"},
	} {
		if got := NewHazards(overriding(three(), 0, flagMap(c[0])), overriding(three(), 0, flagMap(c[1]))); !says(got, c[2]) {
			t.Errorf("from %q to %q: %v, want %q", c[0], c[1], got, c[2])
		}
	}
	for to, want := range map[config.OIDC]string{
		{UsernamePrefix: "-"}: "role bindings", {UsernameClaim: "email"}: "role bindings",
		{UsernameClaim: "sub", UsernamePrefix: "oidc:", GroupsClaim: "groups"}: "",
	} {
		was, c := three(), three()
		was.APIServer.OIDC, c.APIServer.OIDC = &config.OIDC{}, &to
		if got := NewHazards(was, c); !says(got, want) {
			t.Errorf("%+v: %v, want %q", to, got, want)
		}
	}
}
