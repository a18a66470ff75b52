package config

import (
	"cmp"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/hactl/hactl/test/must"
)

// leaves returns the paths of all fields of ty that have no fields of their own, such as masters[].name.
func leaves(ty reflect.Type, path string) (paths []string) {
	switch ty.Kind() {
	case reflect.Pointer:
		return leaves(ty.Elem(), path)
	case reflect.Slice:
		return leaves(ty.Elem(), path+"[]")
	case reflect.Struct:
		for _, f := range yamlFields(ty) {
			paths = append(paths, leaves(f.Type, join(path, f.key))...)
		}
		return paths
	default:
		return []string{path}
	}
}

func TestTheDocsNameEveryField(t *testing.T) {
	doc := must.Get(os.ReadFile("../../docs/reference/config.md"))(t)
	for _, path := range slices.Concat(leaves(reflect.TypeFor[Cluster](), ""), ownFields) {
		common := addonField.ReplaceAllString(path, "addons.NAME.$1")
		if _, login, ok := strings.Cut(common, "[].ssh."); ok { // described once
			common = "ssh." + login
		}
		common = machineField.ReplaceAllString(strings.NewReplacer("masters[].labels", "workers[].labels", "masters[].taints", "workers[].taints").Replace(common), "$1")
		if !strings.Contains(string(doc), "| `"+common+"` |") {
			t.Errorf("no row for %s", path)
		}
	}
}

// New users have V1, so the table of fields shows its defaults. The page on compatibility has those of V1Alpha1.
func TestThePagesShowEachFormatsDefaults(t *testing.T) {
	older, newer := parsed(t, twoMasters), parsed(t, strings.Replace(twoMasters, V1Alpha1, V1, 1))
	shows := func(page, path, want string) {
		t.Helper()
		row := regexp.MustCompile("(?m)^\\| `" + regexp.QuoteMeta(addonField.ReplaceAllString(path, "addons.NAME.$1")) + "` \\| `?([^ `;]+)")
		if m := row.FindStringSubmatch(must.ReadFile(t, "../../docs/"+page)); m == nil || m[1] != want {
			t.Errorf("docs/%s does not show the default %s of %s", page, want, path)
		}
	}
	written := map[string]string{"apiServer.egress.mode": newer.APIServer.Egress.Mode, "kubernetes.schedulerStandby": newer.Kubernetes.SchedulerStandby} // auto
	for i, field := range differences(newer) {
		shows("reference/config.md", field.Path, cmp.Or(written[field.Path], field.Value))
		if old := differences(older)[i]; old.Value != field.Value {
			shows("compatibility.md", old.Path, old.Value)
		}
	}
}

var (
	// addonField matches the fields that all add-ons have, which are described once.
	addonField = regexp.MustCompile(`^addons\.[\w-]+\.(enabled$|patches)`)
	// machineField matches those that are described for all nodes.
	machineField = regexp.MustCompile(`^(?:masters|workers)\[]\.(kubelet|sysctls)$`)
	freeForm     = regexp.MustCompile(`\b(kubelet|sysctls)\..*`)
	// ownFields are those of users' add-ons, and ownExample matches the names that the manual gives to some.
	ownFields  = leaves(reflect.TypeFor[OwnAddon](), "addons.OWN")
	ownExample = regexp.MustCompile(`^addons\.(shop|db|cache|guestbook|cilium|cloud|cnpg|cert-manager|https)\b`)
	// namedField matches a span such as `etcd.quota` or `etcd.defrag: never`.
	namedField = regexp.MustCompile("`((?:frontDoor|kubernetes|apiServer|etcd|loadBalancer|agent|watchdog|discovery|masters\\[]|singletons\\[])\\.[\\w.\\[\\]-]+)[`:]")
	fileName   = regexp.MustCompile(`\.(io|json|lock|crt|key|sock|service|log|replaced-)$`)
	yamlBlock  = regexp.MustCompile("(?s)```yaml\n(.*?)```")
)

// keys returns the paths of all keys in a YAML value.
func keys(value any, path string) (paths []string) {
	switch v := value.(type) {
	case map[string]any:
		for name, below := range v {
			paths = append(append(paths, join(path, name)), keys(below, join(path, name))...)
		}
	case []any:
		for _, below := range v {
			paths = append(paths, keys(below, path)...)
		}
	}
	return paths
}

func TestTheManualsFieldsExist(t *testing.T) {
	fields := slices.Concat(leaves(reflect.TypeFor[Cluster](), ""), ownFields)
	exists := func(name string) bool {
		name = ownExample.ReplaceAllString(name, "addons.OWN")
		name, _, _ = strings.Cut(strings.ReplaceAll(name, "[]", ""), "extraArgs.")
		name, _, _ = strings.Cut(name, ".labels.")
		name, _, _ = strings.Cut(name, ".mirrors.")
		name = freeForm.ReplaceAllString(name, "$1")
		name = strings.TrimSuffix(name, ".") + "."
		return slices.ContainsFunc(fields, func(f string) bool { return strings.HasPrefix(strings.ReplaceAll(f, "[]", "")+".", name) })
	}
	pages := must.Get(filepath.Glob("../../docs/*.md"))(t)
	for name := range strings.FieldsSeq("addons adopt apply certificates config logging maintenance node-failover preflight troubleshooting undelete upgrade") {
		pages = append(pages, "../../docs/reference/"+name+".md")
	}
	seen := 0
	for _, path := range append(pages, "../../README.md", "../../CHANGELOG.md") {
		page := must.Get(os.ReadFile(path))(t)
		var named []string
		for _, m := range namedField.FindAllSubmatch(page, -1) {
			if !fileName.Match(m[1]) {
				named = append(named, string(m[1]))
			}
		}
		for _, m := range yamlBlock.FindAllSubmatch(page, -1) {
			if page := filepath.Base(path); page == "podmaster.md" || page == "fleet.md" { // they show other files
				break
			}
			var value any
			if err := yaml.Unmarshal(m[1], &value); err != nil {
				t.Errorf("%s: %v", path, err)
			}
			named = append(named, keys(value, "")...)
		}
		for _, name := range named {
			seen++
			if !exists(name) {
				t.Errorf("%s: cluster.yaml has no field %s", path, name)
			}
		}
	}
	if seen < 100 || exists("etcd.backup.ever") {
		t.Errorf("%d fields were found, or a wrong one passes: the check is broken", seen)
	}
}
