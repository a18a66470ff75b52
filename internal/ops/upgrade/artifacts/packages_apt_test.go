package artifacts

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hactl/hactl/test/must"
)

// The real apt and dpkg, below a directory, upgrade a held package whose configuration file was
// changed both by the administrator and by the new version. The hold and the file stay.
func TestInstallAHeldPackageWithAChangedFile(t *testing.T) {
	root := t.TempDir()
	t.Setenv("APT_CONFIG", filepath.Join(root, "apt.conf"))
	t.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin:/sbin")
	sh := func(script string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
		cmd.Dir = root
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("this test needs apt and dpkg: %v\n%s", err, out)
		}
		return strings.TrimSpace(string(out))
	}
	sh(`mkdir -p etc/apt/apt.conf.d etc/apt/preferences.d var/lib/dpkg var/lib/apt/lists/partial var/cache/apt/archives/partial var/log/apt
		touch var/lib/dpkg/status
		cat >apt.conf <<-END
			Dir "$PWD"; Dir::State::status "$PWD/var/lib/dpkg/status";
			DPkg::Options { "--root=$PWD"; "--log=$PWD/dpkg.log"; "--force-not-root"; };
		END
		for v in 1 2; do
			mkdir -p $v/DEBIAN $v/etc && chmod 755 $v/DEBIAN
			printf 'Package: hactl\nVersion: %s\nArchitecture: all\nMaintainer: nobody\nDescription: test\n' $v >$v/DEBIAN/control
			echo /etc/hactl.conf >$v/DEBIAN/conffiles
			echo $v >$v/etc/hactl.conf
			dpkg-deb --build $v $v.deb
		done`)
	apt := &managers[0]
	must.Do(t, apt.Install(t.Context(), filepath.Join(root, "1.deb")))
	sh("echo mine >etc/hactl.conf; apt-mark hold hactl")
	must.Do(t, apt.Install(t.Context(), filepath.Join(root, "2.deb")))
	if got := sh(`dpkg-query --admindir=var/lib/dpkg --show --showformat='${Version} ${Status} ' hactl; cat etc/hactl.conf`); got != "2 hold ok installed mine" {
		t.Errorf("got %q", got)
	}
}
