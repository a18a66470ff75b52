//go:build faults

package node

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/volumes/mirror"
	"github.com/hactl/hactl/internal/volumes/restic"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// pod runs a script in a new cgroup below the test's own, which becomes the volume's writer.
func (s *site) pod(script string) (group string) {
	own := s.sh("/", `echo $(findmnt -nft cgroup2 -o TARGET)$(sed -n 's/^0:://p' /proc/self/cgroup)`)
	group = must.Get(os.MkdirTemp(own, "volumes-test-"))(s.t)
	cmd := s.command(s.Path, "echo $$ >"+group+"/cgroup.procs; "+script)
	must.Do(s.t, cmd.Start())
	s.t.Cleanup(func() {
		must.Do(s.t, os.WriteFile(group+"/cgroup.kill", []byte("1"), 0))
		_ = cmd.Wait()
		testwait.For(s.t, "the pod to end", time.Minute, func() error { return os.Remove(group) })
	})
	s.groups = func() []string { return []string{group} }
	return group
}

// Each database moves money between accounts, and counts its commits. check prints the sum, and that count.
// HACTL_ACCOUNTS=10000000 makes it that many accounts, and allows only the default pause.
func TestDatabasesUnderLoad(t *testing.T) {
	accounts, maxPause := 50_000, time.Minute
	if text := os.Getenv("HACTL_ACCOUNTS"); text != "" {
		accounts, maxPause = must.Get(strconv.Atoi(text))(t), config.VolumeBackup{}.WithDefaults().MaxPause
	}
	const (
		schema = `create table a as with recursive n(i) as (select 1 union all select i+1 from n where i < ACCOUNTS) select i, 0 as v from n;
			create index by_i on a(i); create index by_v on a(v); create table log(i int);`
		load = `awk 'BEGIN { for (;;) printf "begin; update a set v=v+1 where i=%d; update a set v=v-1 where i=%d; insert into log values(1); commit; select %d;\n", 1+rand()*(ACCOUNTS-1), 1+rand()*(ACCOUNTS-1), ++n }'`
		sums = "select sum(v) from a; select count(*) from log;"
		pg   = `PATH=$PATH:$(ls -d /usr/lib/postgresql/*/bin | tail -1); as() { setpriv --reuid postgres --regid postgres --clear-groups "$@"; }
			sql() { psql -XqAt -v ON_ERROR_STOP=1 -h $PWD -U postgres; }
			start() { as pg_ctl start -s -t 600 -D db -l db/log -o "-k $PWD -h '' -c shared_buffers=1MB"; }
			`
	)
	sqlite := func(mode string) [2]string {
		return [2]string{
			"sqlite3 db 'pragma journal_mode=" + mode + ";" + schema + "' >/dev/null; " + load + " | sqlite3 db",
			`test "$(sqlite3 db 'pragma integrity_check')" = ok; sqlite3 db '` + sums + "'",
		}
	}
	postgres := [2]string{
		pg + "chmod 777 .; as initdb -kN -A trust db >/dev/null; start; echo '" + schema + "' | sql; " + load + " | sql",
		pg + "rm db/postmaster.pid .s.PG*; start; trap 'as pg_ctl stop -s -m immediate -D db' EXIT; pg_amcheck -h $PWD -U postgres --install-missing --heapallindexed -t a postgres; echo '" + sums + "' | sql",
	}
	for name, scripts := range map[string][2]string{
		"ext4/SQLite": sqlite("delete"), "ext4/SQLite-WAL": sqlite("wal"), "ext4/PostgreSQL": postgres, "xfs/SQLite-WAL": sqlite("wal"), "xfs/PostgreSQL": postgres,
	} {
		t.Run(name, func(t *testing.T) {
			s, log := newSite(t, mounted(t, filepath.Dir(name), 2000+accounts/1000)), t.TempDir()+"/acknowledged"
			s.MaxPause = maxPause
			s.pod(strings.ReplaceAll(scripts[0], "ACCOUNTS", strconv.Itoa(accounts)) + " >" + log)
			acknowledged := 0
			for range 2 {
				testwait.For(t, "more commits", 10*time.Minute, func() error {
					text, _ := os.ReadFile(log)
					if n := strings.Count(string(text), "\n"); n > acknowledged+50 {
						acknowledged = n
						return nil
					}
					return errors.New("too few")
				})
				must.Do(s.t, s.run(t.Context()))
				got := strings.Fields(s.sh(must.Get(s.elsewhere())(t), scripts[1]))
				if got[0] != "0" || must.Get(strconv.Atoi(got[1]))(t) < acknowledged {
					t.Errorf("the sum and the commits are %s, want 0 and at least %d", got, acknowledged)
				}
				t.Logf("measure: paused for %.3fs; %d MiB, %s commits", s.state.Paused, usage(s.Path)>>20, got[1])
			}
		})
	}
}

func TestWritersAreAlwaysThawed(t *testing.T) {
	if group := os.Getenv("PAUSE_GROUP"); group != "" {
		t.Fatal(mirror.Pause{Groups: []string{group}, Limit: time.Hour, Record: os.Getenv("PAUSE_RECORD")}.During(t.Context(), func(ctx context.Context) error {
			<-ctx.Done()
			return nil
		}))
	}
	s := newSite(t, t.TempDir())
	group := s.pod("exec sleep infinity")
	frozen := func(want string) {
		t.Helper()
		testwait.For(t, "frozen "+want, time.Minute, func() error { return s.command(group, "grep -q 'frozen "+want+"' cgroup.events").Run() })
	}
	if (mirror.Pause{Limit: time.Hour, Record: s.record}).During(t.Context(), func(context.Context) error { return nil }) == nil {
		t.Error("a pause of nobody counts")
	}
	hangs := func(context.Context) error { frozen("0"); return nil }
	if err := (mirror.Pause{Groups: s.groups(), Limit: time.Second, Record: s.record}).During(t.Context(), hangs); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a copy that outlasts the pause: %v", err)
	}
	for _, wholeUnit := range []bool{false, true} {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env, cmd.SysProcAttr = append(os.Environ(), "PAUSE_GROUP="+group, "PAUSE_RECORD="+s.record), &syscall.SysProcAttr{Setpgid: true}
		must.Do(s.t, cmd.Start())
		frozen("1")
		if wholeUnit {
			must.Do(s.t, syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL))
			must.Do(s.t, exec.CommandContext(t.Context(), "sh", "-c", mirror.ThawScript, "sh", s.record+".none", s.record).Run())
		} else {
			must.Do(s.t, cmd.Process.Kill())
		}
		_ = cmd.Wait()
		frozen("0")
		s.record += "2"
	}
}

// HACTL_VOLUME=100000x100000 makes it that many files of that size: 10 GB, which take 40 GB of the disk.
func TestCostFollowsTheChanges(t *testing.T) {
	files, size := 500, 100_000
	_, _ = fmt.Sscanf(os.Getenv("HACTL_VOLUME"), "%dx%d", &files, &size)
	s, plain, random, data := newSite(t, openDir(t)), t.TempDir(), rand.NewChaCha8([32]byte{}), make([]byte, size)
	repo := s.repository(s.Passwords[0])
	must.Do(s.t, errors.Join(s.prepare(), repo.Init(t.Context())))
	s.sh(plain, "restic -q -r repo init")
	for _, changed := range []int{files, files / 100} {
		for i := range changed {
			_, _ = random.Read(data)
			name := fmt.Sprintf("%s/%d/%d", s.Path, i/100, i)
			must.Do(s.t, errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, data, 0o644)))
		}
		began, cmd := time.Now(), s.command(plain, "exec nice restic -q -r repo --cache-dir cache backup "+s.Path)
		must.Do(s.t, cmd.Run())
		alone := time.Since(began)
		began = time.Now()
		taken := must.Get(s.capture(t.Context()))(t).update
		mirrored := time.Since(began)
		must.Do(s.t, repo.Save(t.Context(), restic.Source{Name: "data", Claim: s.Claim, At: taken.At}, must.Get(repo.Latest(t.Context()))(t)))
		var own runtime.MemStats
		var children syscall.Rusage
		runtime.ReadMemStats(&own)
		must.Do(s.t, syscall.Getrusage(syscall.RUSAGE_CHILDREN, &children))
		t.Logf("measure: %d of %d files: %.1fs, of which the mirror %.1fs; %d MiB, and at most %d for its restic; plain restic: %.1fs, %d MiB", changed, files,
			time.Since(began).Seconds(), mirrored.Seconds(), own.Sys>>20, children.Maxrss>>10, alone.Seconds(), cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss>>10)
		if taken.Read > int64(3*changed*size) || own.HeapSys > uint64(40<<20+files<<10) {
			t.Errorf("it has read %d bytes, with a heap of %d", taken.Read, own.HeapSys)
		}
		if most := int64(160<<10 + 2*files); children.Maxrss > most { // in KiB, of the largest child so far
			t.Errorf("restic has needed %d MiB, want at most %d", children.Maxrss>>10, most>>10)
		}
	}
	s.pod("while sleep 0.01; do echo >>busy; done")
	testwait.For(t, "a writer", time.Minute, func() error { _, err := os.Stat(s.Path + "/busy"); return err })
	t.Logf("measure: the pause for one busy file among them: %v", must.Get(s.capture(t.Context()))(t).paused)
}
