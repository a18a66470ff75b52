package kubeconfig

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/pki"
	"github.com/hactl/hactl/test/must"
)

// mergeBehind returns the path of a user's file into which kubectl's loader has merged hactl's.
func mergeBehind(t *testing.T, cluster, context, hactls string) string {
	path := filepath.Join(t.TempDir(), "config")
	must.Do(t, clientcmd.WriteToFile(api.Config{
		Clusters:  map[string]*api.Cluster{cluster: {Server: "https://cloud.test", CertificateAuthorityData: []byte("its CA")}},
		AuthInfos: map[string]*api.AuthInfo{"me": {Token: "secret"}},
		Contexts:  map[string]*api.Context{context: {Cluster: cluster, AuthInfo: "me"}}, CurrentContext: context,
	}, path))
	must.Do(t, clientcmd.WriteToFile(*must.Get((&clientcmd.ClientConfigLoadingRules{Precedence: []string{path, hactls}}).Load())(t), path))
	return path
}

func TestAMergedFileKeepsTheUsersEntries(t *testing.T) {
	o := newKeys(t).options(t)
	original, hactls := write(t, o, true), o.Path
	for _, names := range [][2]string{{"prod", "cloud"}, {"cloud", "prod"}, {"prod", "prod"}, {"prod-m3", "cloud"}} {
		o.Path = mergeBehind(t, names[0], names[1], hactls)
		before := must.Get(os.ReadFile(o.Path))(t)
		if _, err := Write(o); exitcode.Of(err) != exitcode.Refused || !bytes.Equal(must.Get(os.ReadFile(o.Path))(t), before) {
			t.Errorf("the user's own cluster and context are called %s: %v", names, err)
		}
	}
	o.Path = mergeBehind(t, "cloud", "cloud", hactls)
	f := write(t, o, true)
	if f.CurrentContext != "cloud" || f.AuthInfos["me"].Token != "secret" || f.Clusters["cloud"].Server != "https://cloud.test" {
		t.Errorf("the user's entries have changed: %+v", f)
	}
	if got := f.Clusters["prod"].Server; got != "https://"+freeAddress(o.Path) {
		t.Errorf("the forwarder is at %s, and the original file's at %s", got, original.Clusters["prod"].Server)
	}
}

func TestALostAccessIsAnnounced(t *testing.T) {
	k := newKeys(t)
	for want, change := range map[string]func(*Options, *api.Config){
		"was for a cluster with other keys": func(o *Options, _ *api.Config) { o.Admin = newKeys(t).admin() },
		"was for the user oidc": func(_ *Options, f *api.Config) {
			f.AuthInfos["oidc"], f.Contexts["prod"].AuthInfo = &api.AuthInfo{Token: "t"}, "oidc"
		},
		"": func(o *Options, _ *api.Config) { o.Admin, o.Renew = k.admin(), true },
	} {
		var said strings.Builder
		o := k.options(t)
		o.Warnings = &said
		f := write(t, o, true)
		change(&o, f)
		must.Do(t, clientcmd.WriteToFile(*f, o.Path))
		write(t, o, true)
		copies := must.Get(filepath.Glob(o.Path + "?*"))(t)
		if !strings.Contains(said.String(), want) || (said.Len() == 0) != (want == "") || (len(copies) == 0) != (want == "") {
			t.Errorf("it said %q and kept %v, want %q", &said, copies, want)
		}
	}
}

func TestMastersOfAnyReleaseNameTheSameUser(t *testing.T) {
	for _, user := range []string{"ada", "ada@prod"} {
		older := must.Get(pki.Kubeconfig{
			Cluster: "prod", User: user, Server: "https://k8s.test", CA: []byte("a"), Cert: []byte("b"), Key: []byte("c"),
		}.Marshal())(t)
		newer := bytes.ReplaceAll(older, []byte(": "+user+"\n"), []byte(": "+user+"@prod\n"))
		for _, printed := range [][]byte{older, newer} {
			if got := must.Get(parsePrinted(printed))(t).User; got != user {
				t.Errorf("got %s, want %s, from\n%s", got, user, printed)
			}
		}
	}
}
