//go:build lab

package backups

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/backup/ledger"
	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdadmin"
	"github.com/hactl/hactl/test/etcdtest"
	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

func TestMain(m *testing.M) { etcdtest.VerifyTestMain(m) }

// master returns the backup job of a master whose files are below root, with an etcd of one member.
func master(t *testing.T, root string, b config.Backup) (*job.Job, job.Config, *etcdtest.Cluster) {
	t.Helper()
	etcd := etcdtest.Start(t, 1, etcdtest.Options{})
	book := must.Get(ledger.New(etcd.Client(), make([]byte, 32), "prod"))(t)
	cfg := job.Config{
		Cluster: config.Default(), Layout: layout.Layout{Root: root}, Master: "m1", Ledger: book,
		Admin: etcdadmin.New(etcdadmin.Config{Endpoints: etcd.Endpoints()}),
		Files: func() (map[string][]byte, error) { return nil, nil },
	}
	cfg.Cluster.Name, cfg.Cluster.Etcd.Backup = "prod", b
	must.Do(t, cfg.Layout.MkdirAll())
	return job.New(cfg), cfg, etcd
}

// fill writes size MiB of data that cannot be compressed.
func fill(t *testing.T, etcd *etcdtest.Cluster, size int) {
	t.Helper()
	client := etcd.Client()
	for i, data := range slices.Collect(slices.Chunk(noise(size<<20), 1<<20)) {
		must.Get(client.Put(t.Context(), fmt.Sprint(i), string(data)))(t)
	}
}

// smallDisk returns a folder on its own small file system.
func smallDisk(t *testing.T, size string) string {
	t.Helper()
	disk := t.TempDir()
	must.Do(t, syscall.Mount("tmpfs", disk, "tmpfs", 0, "size="+size))
	t.Cleanup(func() {
		if err := syscall.Unmount(disk, 0); err != nil {
			t.Error(err)
		}
	})
	return disk
}

// On a small disk that etcd also uses, backups stop before the disk is full. They resume by
// themselves when fewer have to be kept.
func TestBackupsLeaveRoomForEtcd(t *testing.T) {
	disk := smallDisk(t, "200m")
	j, cfg, etcd := master(t, disk, config.Backup{Every: time.Hour, Keep: 48, To: []string{"dir:///backups"}})
	fill(t, etcd, 20)
	stored := 0
	var err error
	for ; err == nil && stored < 48; stored++ {
		_, err = j.Save(t.Context())
		var fs syscall.Statfs_t
		if statErr := syscall.Statfs(disk, &fs); statErr != nil || fs.Bavail*10 < fs.Blocks {
			t.Fatalf("after %d backups %d of %d blocks are free, %v", stored, fs.Bavail, fs.Blocks, statErr)
		}
	}
	var coded *exitcode.Error
	if !errors.Is(err, backup.ErrFull) || !errors.As(err, &coded) || !strings.Contains(coded.Hint, "etcd.backup.keep") {
		t.Errorf("after %d backups: %v", stored, err)
	}
	cfg.Cluster.Etcd.Backup.Keep = 2
	if r, err := j.Save(t.Context()); err != nil || len(r.Destinations[0].Pruned) == 0 {
		t.Errorf("with fewer to keep: %+v, %v", r, err)
	}
}

// A server that hangs or is unavailable does not prevent backups to another place. Once it is back,
// it gets the next backup.
func TestOnePlaceHoldsNobodyUp(t *testing.T) {
	s := startServer(t, t.TempDir())
	o := s.options()
	j, cfg, _ := master(t, t.TempDir(), config.Backup{Every: time.Hour, Keep: 48, To: []string{"dir:///backups", "s3://" + bucketName + "/prod"}, S3: config.S3{
		Endpoint: o.Endpoint, Region: o.Region, CAFile: o.CAFile, CredentialsFile: o.CredentialsFile, Addressing: config.S3PathStyle,
	}})
	targets, _ := job.Destinations(cfg.Cluster, cfg.Layout)
	count := func(place int) int {
		all, err := targets[place].List(t.Context())
		if err != nil {
			t.Error(err)
		}
		return len(all)
	}
	type outcome struct {
		job.Result
		err error
	}
	save := func() <-chan outcome {
		done := make(chan outcome, 1)
		go func() { r, err := j.Save(t.Context()); done <- outcome{r, err} }()
		return done
	}

	s.signal(syscall.SIGSTOP)
	done := save()
	testwait.For(t, "the backup in the folder while the server hangs", patience, func() error {
		if n := count(0); n != 1 {
			return fmt.Errorf("%d are there", n)
		}
		return nil
	})
	s.signal(syscall.SIGCONT)
	if r := <-done; r.err != nil || r.Destinations[1].Error != "" || count(1) != 1 {
		t.Errorf("after the server woke up: %+v, %v", r.Destinations, r.err)
	}

	s.kill()
	if r := <-save(); r.err != nil || r.Destinations[0].Error != "" || r.Destinations[1].Error == "" || r.Destinations[1].Hint == "" {
		t.Errorf("without the server: %+v, %v", r.Destinations, r.err)
	}
	if state, err := cfg.Ledger.State(t.Context()); err != nil || state.Destinations[1].Failed == nil || state.Destinations[1].Newest == "" {
		t.Errorf("the ledger says %+v, %v", state, err)
	}
	s.start()
	if r := <-save(); r.err != nil || r.Destinations[1].Error != "" {
		t.Errorf("with the server back: %+v, %v", r.Destinations, r.err)
	}
	if state, err := cfg.Ledger.State(t.Context()); err != nil || state.Destinations[1].Failed != nil || count(0) != 3 || count(1) != 2 {
		t.Errorf("the ledger says %+v, %v", state, err)
	}
}
