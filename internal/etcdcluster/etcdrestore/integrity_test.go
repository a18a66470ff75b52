package etcdrestore

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/authpb"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"google.golang.org/protobuf/proto"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/test/membertest"
	"github.com/hactl/hactl/test/must"
)

// stoppedDatabase returns a member that has run, and its database, which has several levels of pages.
func stoppedDatabase(t *testing.T) (*membertest.Master, []byte) {
	t.Helper()
	m := membertest.Sole(t)
	for i := range 30 {
		membertest.MustPut(t, m, fmt.Sprint("key", i), strings.Repeat("v", 900))
	}
	membertest.StopEach(m)
	db := must.Get(os.ReadFile(filepath.Join(m.Cfg.DataDir, etcddata.MemberDir, "snap", "db")))(t)
	return m, db
}

// A member's database has no checksum. Whatever happened to one of its pages, a restore refuses it
// with a message, or has every key.
func TestRestoreOfADamagedDatabase(t *testing.T) {
	t.Parallel()
	m, whole := stoppedDatabase(t)
	size := os.Getpagesize()
	for name, damage := range map[string]func(page, other []byte){
		"zeros":        func(page, _ []byte) { clear(page) },
		"a torn write": func(page, _ []byte) { clear(page[pageHeader:512]) },
		"another page": func(page, other []byte) { copy(page, other) },
		"keys out of order": func(page, _ []byte) {
			if elements, ok := parsePage(page); ok && len(elements) > 1 {
				elements[0].key[0] = 0xff
			}
		},
		"too many elements": func(page, _ []byte) { page[11] = 0x7f },
		"too many pages":    func(page, _ []byte) { page[15] = 0x7f },
		"a wild offset":     func(page, _ []byte) { page[pageHeader+3], page[pageHeader+7] = 0x7f, 0x7f },
	} {
		refused := 0
		for at := 2 * size; at < len(whole); at += size {
			page := whole[at : at+size]
			if hostOrder.Uint64(page) != uint64(at/size) || !bytes.Contains(page, []byte("key1")) && hostOrder.Uint16(page[8:]) != branchPage {
				continue // a few pages of each kind are enough
			}
			db := bytes.Clone(whole)
			damage(db[at:at+size], whole[at-size:at])
			p, err := Prepare(m.Cfg, Source{Database: bytes.NewReader(db), Cause: etcddata.Restoring})
			if err != nil {
				if refused++; exitcode.Of(err) != exitcode.Failed || !strings.Contains(err.Error(), "the database is damaged") {
					t.Errorf("%s at byte %d: %v", name, at, err)
				}
				continue
			}
			keys := 0 // the page was not in use
			err = etcddata.ViewDatabase(filepath.Join(p.staging, etcddata.MemberDir, "snap", "db"), func(tx *bolt.Tx) error {
				keys = tx.Bucket(schema.Key.Name()).Stats().KeyN
				return nil
			})
			if err := errors.Join(err, p.Discard()); err != nil || keys < 30 {
				t.Errorf("%s at byte %d: accepted with %d keys, %v", name, at, keys, err)
			}
		}
		if refused == 0 {
			t.Errorf("%s: never noticed", name)
		}
	}
}

// etcd keeps settings in its database that would stop the restored cluster.
func TestRestoreWithEtcdsOwnSettings(t *testing.T) {
	t.Parallel()
	m, whole := stoppedDatabase(t)
	prepare := func(settings ...[3]string) (*Prepared, error) {
		t.Helper()
		file := filepath.Join(t.TempDir(), "db")
		must.Do(t, os.WriteFile(file, whole, 0o600))
		db, err := bolt.Open(file, 0o600, &bolt.Options{NoSync: true, NoFreelistSync: true})
		must.Do(t, err)
		for _, s := range settings {
			err = errors.Join(err, db.Update(func(tx *bolt.Tx) error { return tx.Bucket([]byte(s[0])).Put([]byte(s[1]), []byte(s[2])) }))
		}
		must.Do(t, errors.Join(err, db.Close()))
		return Prepare(m.Cfg, Source{Database: open(t, file), Cause: etcddata.Restoring})
	}
	for _, newer := range [][3]string{{"meta", "storageVersion", "3.99.0"}, {"cluster", "clusterVersion", "4.0.0"}} {
		if _, err := prepare(newer); exitcode.Of(err) != exitcode.Refused || !strings.Contains(err.Error(), "written by etcd v"+newer[2][:3]) {
			t.Errorf("%v: %v", newer, err)
		}
	}
	auth := [3]string{"auth", "authEnabled", "\x01"}
	user := func(name string) [3]string {
		text := must.Get(proto.Marshal(&authpb.User{Name: []byte(name), Roles: []string{"root"}}))(t)
		return [3]string{"authUsers", name, string(text)}
	}
	p, err := prepare(auth, user(etcdconf.APIServerClient), user(etcdconf.HactlClient))
	if err != nil || p.AuthDisabled {
		t.Fatalf("with users for the control plane: %+v, %v", p, err)
	}
	copied, err := p.StartCopy(membertest.Within(t))
	must.Do(t, err)
	if _, err := copied.Delete(membertest.Within(t), "key1"); err != nil {
		t.Errorf("a test restore with users: %v", err)
	}
	copied.Close()

	p, err = prepare(auth, user("root"), [3]string{"cluster", "downgrade", `{"target-version": "3.5.0", "enabled": true}`})
	if err != nil || !p.AuthDisabled {
		t.Fatalf("without users for the control plane: %+v, %v", p, err)
	}
	err = etcddata.ViewDatabase(filepath.Join(p.staging, etcddata.MemberDir, "snap", "db"), func(tx *bolt.Tx) error {
		if downgrade := tx.Bucket(schema.Cluster.Name()).Get(schema.ClusterDowngradeKeyName); downgrade != nil {
			t.Errorf("the old cluster's downgrade goes on: %s", downgrade)
		}
		return nil
	})
	if _, began := p.Begin(); err != nil || began != nil {
		t.Fatal(err, began)
	}
	membertest.StartEach(m)
	membertest.MustPut(t, m, "new", "write")
}
