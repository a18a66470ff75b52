package config

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
)

// authorizers that can be configured. kube-apiserver's AlwaysAllow is not one of them: it would
// open the whole cluster to everyone.
var authorizers = []string{"Node", "RBAC", "ABAC", "Webhook"}

func (k *checker) apiServer(a APIServer) {
	if len(a.AuthorizationModes) == 0 {
		k.bad("apiServer.authorizationModes", "", "missing: at least one of %s", strings.Join(authorizers, ", "))
	}
	for i, mode := range a.AuthorizationModes {
		at := fmt.Sprintf("apiServer.authorizationModes[%d]", i)
		switch {
		case mode == "AlwaysAllow":
			k.bad(at, mode, "would let everyone do everything")
		case !slices.Contains(authorizers, mode):
			hint := ""
			if near := nearest(mode, authorizers); near != "" {
				hint = "; did you mean " + near + "?"
			}
			k.bad(at, mode, "must be one of %s%s", strings.Join(authorizers, ", "), hint)
		case slices.Contains(a.AuthorizationModes[:i], mode):
			k.bad(at, mode, "given twice")
		}
	}
	k.authorizers(a)
	k.egress(a)
	k.podAccess(a)
	if a.OIDC != nil {
		k.oidc(*a.OIDC)
	}
	_, theirs := a.ExtraArgs["authentication-config"]
	if hasOther := theirs || a.OIDC != nil; a.AuthenticationFile != "" && hasOther {
		other := "apiServer.oidc: its issuer can be one of the file's"
		if theirs {
			other = "apiServer.extraArgs.authentication-config"
		}
		k.bad("apiServer.authenticationFile", a.AuthenticationFile, "either this file or %s", other)
	}
	k.extraArgs("apiServer.extraArgs", a.ExtraArgs)
}

// webhookFile is the flag with the configuration of the authorizer Webhook.
const webhookFile = "authorization-webhook-config-file"

// authorizers checks that the effective ones have all the settings that they need, and that there
// are no settings for others: kube-apiserver does not start otherwise.
func (k *checker) authorizers(a APIServer) {
	const modes = "apiServer.authorizationModes"
	if own := a.OwnAuthorization(); own != "" {
		field := "apiServer.authorizationFile"
		if own != a.AuthorizationFile {
			field = "apiServer.extraArgs.authorization-config"
		}
		switch {
		case own != a.AuthorizationFile && a.AuthorizationFile != "":
			k.bad(field, own, "either this file or apiServer.authorizationFile")
		case len(a.AuthorizationModes) > 0 && !slices.Equal(a.AuthorizationModes, defaultModes):
			k.bad(modes, strings.Join(a.AuthorizationModes, ","), "%s has the authorizers: leave this out", field)
		}
		for _, flag := range slices.Sorted(maps.Keys(a.ExtraArgs)) {
			if flag == "authorization-mode" || strings.HasPrefix(flag, "authorization-webhook-") {
				k.bad("apiServer.extraArgs."+flag, a.ExtraArgs[flag], "%s has the authorizers, and kube-apiserver takes no flag for them in addition", field)
			}
		}
		return
	}
	policy, field := a.ABACPolicyFile, "apiServer.abacPolicyFile"
	if file := a.ExtraArgs["authorization-policy-file"]; file != "" {
		policy, field = file, "apiServer.extraArgs.authorization-policy-file"
	}
	abac, webhook := slices.Contains(a.Authorizers(), "ABAC"), slices.Contains(a.Authorizers(), "Webhook")
	switch {
	case abac && policy == "":
		k.bad(field, "", "missing: %s has ABAC, which needs its policy", modes)
	case !abac && policy != "":
		k.bad(field, policy, "kube-apiserver refuses it without its authorizer: add ABAC to %s", modes)
	}
	switch file := a.ExtraArgs[webhookFile]; {
	case webhook && file == "":
		k.bad("apiServer.extraArgs."+webhookFile, "",
			"missing: %s has Webhook, which needs a kubeconfig that says whom to ask; or name the webhook in apiServer.authorizationFile", modes)
	case !webhook && file != "":
		k.bad("apiServer.extraArgs."+webhookFile, file, "kube-apiserver refuses it without its authorizer: add Webhook to %s", modes)
	}
}

func (k *checker) oidc(o OIDC) {
	u, err := url.Parse(o.IssuerURL)
	switch {
	case o.IssuerURL == "":
		k.bad("apiServer.oidc.issuerURL", "", "missing: the issuer")
	case err != nil || u.Host == "" || u.Scheme != "https":
		k.bad("apiServer.oidc.issuerURL", o.IssuerURL, "must be an https:// URL; kube-apiserver takes no other")
	case u.RawQuery != "" || u.Fragment != "" || u.User != nil:
		k.bad("apiServer.oidc.issuerURL", o.IssuerURL, "must be scheme, host and path only: it is compared with the tokens' issuer")
	}
	if o.ClientID == "" {
		k.bad("apiServer.oidc.clientID", "", "missing: the audience of the tokens")
	}
}

func (k *checker) extraArgs(path string, args map[string]string) {
	for _, name := range slices.Sorted(maps.Keys(args)) {
		switch {
		case name == "" || strings.ContainsAny(name, "= \t\n"):
			k.bad(path+"."+name, args[name], "its name must be a flag's")
		case strings.HasPrefix(name, "-"):
			k.bad(path+"."+name, args[name], "leave the dashes out: %s", strings.TrimLeft(name, "-"))
		}
	}
}
