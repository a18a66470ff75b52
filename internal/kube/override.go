package kube

import (
	"maps"
	"slices"
	"strings"
)

// The flags and plugins that both override and Hazards know.
const (
	enablePlugins   = "enable-admission-plugins"
	disablePlugins  = "disable-admission-plugins"
	issuerFlag      = "service-account-issuer"
	publicKeyFlag   = "service-account-key-file"
	signingKeyFlag  = "service-account-signing-key-file"
	nodeRestriction = "NodeRestriction"
	denyExternalIPs = "DenyServiceExternalIPs"
)

// override sets the user's flags: ours keep their positions, others follow, sorted by name. Where our value can
// stay beside the user's and break nothing, it does. Hazards names the other cases.
func (f *flags) override(extra map[string]string) {
	ours := maps.Clone(f.values)
	for _, name := range slices.Sorted(maps.Keys(extra)) {
		f.set(name, extra[name])
	}
	if _, isAPIServer := ours[enablePlugins]; isAPIServer {
		f.keepPlugins()
		f.keepTokensValid(ours)
	}
	if _, isManager := ours["controllers"]; isManager {
		f.include("controllers", "bootstrapsigner", "tokencleaner") // the first entry for a controller decides, so -tokencleaner wins
	}
}

// keepPlugins keeps NodeRestriction on, unless the user turns it off by name. DenyServiceExternalIPs is not added
// to the user's list, because clusters that need externalIPs leave it out.
func (f *flags) keepPlugins() {
	f.include(enablePlugins, nodeRestriction)
	f.list(enablePlugins, slices.DeleteFunc(entries(f.values[enablePlugins]), func(plugin string) bool {
		isOurs := plugin == nodeRestriction || plugin == denyExternalIPs
		return isOurs && listed(f.values[disablePlugins], plugin) // kube-apiserver refuses a plugin that is in both lists
	})...)
}

// keepTokensValid makes the API server accept the tokens that pods have. Their issuer is also their audience.
func (f *flags) keepTokensValid(ours map[string]string) {
	f.repeat(issuerFlag, serviceAccountIssuer) // new tokens get the first issuer
	if f.values["api-audiences"] != "" {
		f.include("api-audiences", serviceAccountIssuer)
	}
	if f.values[signingKeyFlag] == ours[signingKeyFlag] { // otherwise the user may distrust our key
		f.repeat(publicKeyFlag, ours[publicKeyFlag])
	}
}

// include appends the entries that a list lacks.
func (f *flags) include(name string, wanted ...string) {
	for _, entry := range wanted {
		if list := f.values[name]; !listed(list, entry) && !listed(list, "-"+entry) {
			f.list(name, append(entries(list), entry)...)
		}
	}
}

func entries(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
}

// listed reports whether a flag's list has any of wanted.
func listed(list string, wanted ...string) bool {
	return slices.ContainsFunc(entries(list), func(entry string) bool { return slices.Contains(wanted, entry) })
}
