package layout

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestCommandsNameTheDevDirectory(t *testing.T) {
	dir := t.TempDir()
	must.Do(t, os.WriteFile(filepath.Join(dir, DevInfoName), nil, 0o644))
	for root, want := range map[string]string{
		"":                       "systemctl stop hactl-etcd",
		t.TempDir():              "systemctl stop hactl-etcd",
		filepath.Join(dir, "m2"): "hactl dev stop m2 --dir " + dir,
	} {
		if got := (Layout{Root: root}).Commands().StopEtcd("m2"); got != want {
			t.Errorf("root %q: %s, want %s", root, got, want)
		}
	}
}
