// Package remotetest lets tests use package remote without a server. The tests in test/packages have a real one.
package remotetest

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hactl/hactl/test/must"
)

const ssh = `#!/bin/sh
[ "$1" != -G ] || { [ -z "$REMOTE_JUMP" ] || echo "proxyjump $REMOTE_JUMP"; exit; }
for arg; do shift; [ "$arg" = -- ] && break; done
export REMOTE_HOST="$1"
case " $REMOTE_DOWN " in *" $1 "*) echo "ssh: connect to host $1 port 22: Connection refused" >&2; exit 255;; esac
case " $REMOTE_UNKNOWN " in *" $1 "*) echo "Host key verification failed." >&2; exit 255;; esac
case " $REMOTE_SILENT " in *" $1 "*) exec sleep 3600;; esac
printf 'Welcome to %s' "$1"
eval "exec $2"
`

const sudo = `#!/bin/sh
while :; do case $1 in -k) ;; -n) quiet=1;; -S) ;; -p) shift;; *) break;; esac; shift; done
if [ -n "$REMOTE_PASSWORD" ]; then
	[ -z "$quiet" ] || exit 1
	IFS= read -r given
	[ "$given" = "$REMOTE_PASSWORD" ] || { echo "sudo: 1 incorrect password attempt" >&2; exit 1; }
fi
exec "$@"
`

const id = `#!/bin/sh
if [ -n "$REMOTE_PASSWORD" ]; then echo 1000; else echo 0; fi
`

// FakeSSH puts an ssh and a sudo into PATH, and returns their directory. They run commands on this machine, with
// the host's name in $REMOTE_HOST. Hosts listed in $REMOTE_DOWN refuse, those in $REMOTE_SILENT hang, and those
// in $REMOTE_UNKNOWN have an unknown key. With $REMOTE_PASSWORD, the user is not root, and sudo wants that.
// $REMOTE_JUMP is the jump host in ~/.ssh/config.
func FakeSSH(t testing.TB) (dir string) {
	t.Helper()
	dir = t.TempDir()
	for name, text := range map[string]string{"ssh": ssh, "sudo": sudo, "id": id} {
		must.Do(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700))
	}
	t.Setenv("PATH", dir+string(os.PathListSeparator)+os.Getenv("PATH"))
	return dir
}
