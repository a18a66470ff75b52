package apply

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/apply/plan"
	"github.com/hactl/hactl/internal/desk/remote"
	"github.com/hactl/hactl/internal/desk/roster"
)

// diary is all machines. It notes their commands, and fails those that contain a word.
type diary struct {
	help, fails string
	ran         []string
}

func (d *diary) Run(_ context.Context, c remote.Command) error {
	args := c.Args
	if i := slices.Index(args, "hactl"); i >= 0 {
		args = args[i+1:]
	} else if args[0] == "sh" {
		args = args[4:]
	}
	line := strings.NewReplacer(uploads, "", " --yes", "", " --node-only --reason "+plan.Reason, "").Replace(strings.Join(args, " "))
	if strings.HasSuffix(line, "--help") {
		_, err := io.WriteString(c.Stdout, d.help)
		return err
	}
	if strings.HasPrefix(line, "maintenance end") && !c.Outlives {
		return errors.New("a lost connection would leave the node cordoned")
	}
	if strings.HasPrefix(line, "maintenance begin") && !slices.Contains(c.Args, roster.LapseEnv) {
		return errors.New("a lost connection would leave the node cordoned")
	}
	if d.ran = append(d.ran, line); d.fails != "" && strings.Contains(line, d.fails) {
		return errors.New("it fails")
	}
	return nil
}

func TestANodeIsDrainedAfterTheDownloadAndBeforeTheSwitch(t *testing.T) {
	const (
		mirror = "https://mirror.example.com/release"
		get    = "install hactl.deb; kube get --from=" + mirror + " --kubelet v1.37.4"
		drain  = "; maintenance begin --timeout=1h w1; install node.deb; systemctl try-restart kubelet; join --worker"
		stays  = "; maintenance renew --lapse=0 w1"
	)
	for name, c := range map[string]struct {
		diary
		url, want string
		fails     bool
	}{
		"all goes well":        {diary{help: "--kubelet"}, mirror, get + drain + " --kubelet v1.37.4; maintenance end --timeout=1h w1", false},
		"the download fails":   {diary{help: "--kubelet", fails: "kube get"}, mirror, get, true},
		"the drain fails":      {diary{help: "--kubelet", fails: "begin"}, mirror, get + "; maintenance begin --timeout=1h w1" + stays, true},
		"the kubelet fails":    {diary{help: "--kubelet", fails: "join"}, mirror, get + drain + " --kubelet v1.37.4" + stays, true},
		"its hactl is too old": {diary{}, mirror, "install hactl.deb" + drain + "; maintenance end --timeout=1h w1", false},
		"a password":           {diary{help: "--kubelet"}, "https://ada:secret@mirror.example.com", "install hactl.deb", true},
	} {
		m := machine{host: &c.diary, progress: io.Discard}
		r := planned(configOn(&config.Cluster{Masters: []config.Master{{Name: "m1"}}}, m.host))
		r.Flags.ReleaseURL, r.Flags.Maintenance = c.url, []string{"--timeout=1h"}
		err := r.stages.tasks.upgradeNode(t.Context(), m, plan.Task{
			Machine: "w1", Action: plan.UpgradeNode, Kubelet: "v1.37.4", Download: true,
			Packages: []plan.Package{{Name: plan.Hactl, File: plan.File{Path: "hactl.deb"}}, {Name: plan.Node, File: plan.File{Path: "node.deb"}}},
		})
		if got := strings.Join(c.ran, "; "); got != c.want || (err != nil) != c.fails {
			t.Errorf("%s: %v\ngot  %s\nwant %s", name, err, got, c.want)
		}
	}
}

func TestASurveyFindsKubeletsAndTheRuntime(t *testing.T) {
	const said = "kubelet\npackaged-kubelet Kubernetes v1.37.3\ndownloaded-kubelet v1.37.4\n" +
		"containerd containerd github.com/containerd/containerd 1.6.20~ds1 1.6.20~ds1-1+b1\n"
	f, err := parseSurvey([]byte(said + "end\n"))
	if want := (plan.Kubelets{Packaged: "v1.37.3", Downloaded: "v1.37.4"}); err != nil || f.Kubelets != want || f.Runtime != "containerd://1.6.20~ds1" {
		t.Errorf("%+v, %v", f, err)
	}
	usesCRIO := "worker.json eyJub2RlIjoidzEiLCJzb2NrZXQiOiIvcnVuL2NyaW8vY3Jpby5zb2NrIn0=\n" // {"node":"w1","socket":"/run/crio/crio.sock"}
	if f, err = parseSurvey([]byte(said + usesCRIO + "own-kubelet\nend\n")); err != nil || f.Runtime != "" || f.Kubelets.Own == "" {
		t.Errorf("%+v, %v", f, err)
	}
}
