package etcdrestore

import (
	"bytes"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/authpb"
	"go.etcd.io/etcd/api/v3/version"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"golang.org/x/mod/semver"
	"google.golang.org/protobuf/proto"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
)

// checkSettings reads the settings that etcd keeps in the database in file. It refuses the database
// of a newer etcd, and reports whether etcd's own authentication would lock the control plane out.
func checkSettings(file string) (locksOut bool, err error) {
	theirs, err := etcddata.Release(file)
	if err != nil {
		return false, err
	}
	if own := semver.MajorMinor("v" + version.Version); semver.Compare(theirs, own) > 0 {
		return false, exitcode.Errorf(exitcode.Refused, "the database was written by etcd %s, and this hactl has etcd %s", theirs, own).
			WithHint("use a newer hactl, or downgrade the old cluster (etcdctl downgrade enable %s) and take another snapshot", own[1:])
	}
	err = etcddata.ViewDatabase(file, func(tx *bolt.Tx) error {
		if !bytes.Equal(etcddata.Value(tx, schema.Auth, schema.AuthEnabledKeyName), []byte{1}) {
			return nil
		}
		for _, name := range []string{etcdconf.APIServerClient, etcdconf.HactlClient} {
			var user authpb.User
			if proto.Unmarshal(etcddata.Value(tx, schema.AuthUsers, []byte(name)), &user) != nil || len(user.GetRoles()) == 0 {
				locksOut = true
			}
		}
		return nil
	})
	return locksOut, err
}
