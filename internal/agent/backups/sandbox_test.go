package backups

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/test/must"
)

// Each backup command sees only the keys that it needs.
func TestBackupUnits(t *testing.T) {
	c := config.Default()
	c.Etcd.Backup.To = []string{"dir:///mnt/back%20ups 50%25", "s3://b/prod"}
	const ours, theirs = "--property=InaccessiblePaths=", "/etc/kubernetes/pki/"
	unit := func(command string) []string {
		t.Helper()
		return must.Get(properties(c, layout.Layout{})("/usr/local/bin/hactl", []string{"backup", command}))(t)
	}
	for command, sees := range map[string]map[string]bool{
		"save": {
			theirs + "ca.key": true, theirs + "etcd/ca.key": true, theirs + "sa.key": true, theirs + "hactl": true, theirs + "etcd/healthcheck-client.key": true,
			"/etc/kubernetes/encryption.yaml": true, "/etc/hactl/token": true, "/var/lib/hactl/etcd": true, // the disk that it checks
			theirs + "apiserver.key": false, theirs + "etcd/peer.key": false, "/etc/kubernetes/admin.conf": false, "/run/dbus": false, "/run/containerd": false, "/var/lib/hactl/rehearsal": false,
		},
		"copy": {
			theirs + "hactl": true, theirs + "etcd/healthcheck-client.key": true, "/var/lib/hactl/etcd": true,
			theirs + "ca.key": false, theirs + "sa.key": false, "/etc/kubernetes/encryption.yaml": false, "/etc/hactl/token": false, "/etc/kubernetes/admin.conf": false,
		},
		"verify": {
			theirs + "hactl": true, "/var/lib/hactl/rehearsal": true,
			theirs + "ca.key": false, theirs + "sa.key": false, theirs + "etcd/healthcheck-client.key": false, "/etc/kubernetes/encryption.yaml": false,
			"/etc/hactl/token": false, "/var/lib/hactl/etcd": false, "/etc/kubernetes/admin.conf": false, "/run/dbus": false, "/run/containerd": false,
		},
	} {
		args := unit(command)
		at := slices.IndexFunc(args, func(a string) bool { return strings.HasPrefix(a, ours) })
		if at < 0 || !slices.Contains(args, "--property=ProtectSystem=full") || !slices.Contains(args, "--property=ProtectHome=yes") {
			t.Fatalf("%s is not confined: %q", command, args)
		}
		hidden := strings.Fields(strings.TrimPrefix(args[at], ours))
		for path, want := range sees {
			if got := !slices.Contains(hidden, "-"+path); got != want {
				t.Errorf("%s sees %s: %v, want %v", command, path, got, want)
			}
		}
	}
	// Test restores have a file system of their own in memory, which is never swapped out.
	for command, want := range map[string]bool{"save": false, "verify": true} {
		args := unit(command)
		for _, p := range []string{"TemporaryFileSystem=/var/lib/hactl/rehearsal/memory:mode=0700,size=50%", "MemorySwapMax=0"} {
			if got := slices.Contains(args, "--property="+p); got != want {
				t.Errorf("%s has %s: %v, want %v", command, p, got, want)
			}
		}
	}
	// An unavailable server blocks nothing unless its directory is used.
	if args := unit("save"); slices.ContainsFunc(args, func(a string) bool { return strings.Contains(a, "/mnt") }) {
		t.Errorf("systemd is to look at a place: %q", args)
	}
	// A file that only a flag names goes into the backup, and the test restore must take it from there.
	c.APIServer.ExtraArgs = map[string]string{"encryption-provider-config": "/root/key.yaml"}
	if hidden := "--property=ProtectHome=yes"; slices.Contains(unit("save"), hidden) || !slices.Contains(unit("verify"), hidden) {
		t.Errorf("only save is to see the key: %q, %q", unit("save"), unit("verify"))
	}
	c.APIServer.ExtraArgs, c.Etcd.Backup.S3.CredentialsFile = nil, "/root/.aws/credentials"
	if args := unit("save"); slices.ContainsFunc(args, func(a string) bool { return strings.Contains(a, "ProtectHome") }) {
		t.Errorf("it cannot see the keys for S3: %q", args)
	}
}

// Paths in the configuration also work if a symbolic link leads to a directory that units usually
// cannot see or write.
func TestBackupUnitsReachWhatIsNamed(t *testing.T) {
	link := filepath.Join(t.TempDir(), "link")
	to := func(place string) func(*config.Cluster) {
		return func(c *config.Cluster) { c.Etcd.Backup.To = []string{"dir://" + place} }
	}
	const home, system = "--property=ProtectHome=yes", "--property=ProtectSystem=full"
	for name, test := range map[string]struct {
		target string
		change func(*config.Cluster)
		lacks  string
		has    string
	}{
		"a folder":             {"/srv/backups", to(link), "", home},
		"a folder at home":     {"/home/nobody/backups", to(link), home, system},
		"below one of root's":  {"/root", to(link + "/backups"), home, system},
		"the keys for S3":      {"/root/nowhere", func(c *config.Cluster) { c.Etcd.Backup.S3.CredentialsFile = link }, home, system},
		"the token":            {"/root/nowhere", func(c *config.Cluster) { c.Token.File = link }, home, system},
		"a system's folder":    {"/usr/local/backups", to(link), system, "--property=ReadOnlyPaths=-/boot -/efi -/etc"},
		"one without a link":   {"/", to("/etc/backups"), system, "--property=ReadOnlyPaths=-/usr -/boot -/efi"},
		"a file of the system": {"/etc/ssl/keys", func(c *config.Cluster) { c.Etcd.Backup.S3.CredentialsFile = link }, "", system},
	} {
		_ = os.Remove(link)
		must.Do(t, os.Symlink(test.target, link))
		c := config.Default()
		test.change(c)
		args, err := properties(c, layout.Layout{})("/usr/local/bin/hactl", []string{"backup", "save"})
		if err != nil || !slices.Contains(args, test.has) || slices.Contains(args, test.lacks) {
			t.Errorf("%s: %q, %v", name, args, err)
		}
		// A separate mount for a place would look like a file system of its own.
		if slices.ContainsFunc(args, func(a string) bool { return strings.Contains(a, "ReadWritePaths") && strings.Contains(a, "backups") }) {
			t.Errorf("%s: a place is mounted: %q", name, args)
		}
	}
}

// A test restore decrypts with the machine's KMS plugin, whose socket SELinux would otherwise hide.
func TestATestRestoreNamesTheKMSPlugin(t *testing.T) {
	c, file := config.Default(), filepath.Join(t.TempDir(), "encryption.yaml")
	c.APIServer.ExtraArgs = map[string]string{"encryption-provider-config": file}
	must.Do(t, os.WriteFile(file, []byte("resources: [providers: [kms: {endpoint: 'unix:///run/kms.sock'}]]"), 0o600))
	for command, want := range map[string]bool{"verify": true, "save": false, "copy": false} {
		if _, named := sandbox(command, c, layout.Layout{}); slices.Contains(named, "/run/kms.sock") != want {
			t.Errorf("%s: %q", command, named)
		}
	}
}
