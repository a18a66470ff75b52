package storage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"reflect"
	"time"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/volumes"
	"github.com/hactl/hactl/internal/volumes/restic"
)

const probeTime = 15 * time.Second

// errSharedKeys is returned for keys that a node must not have.
var errSharedKeys = errors.New("the keys in addons.storage.backup.s3.credentialsFile also open the control plane's backups, " +
	"so no node gets them: make keys for the volumes alone")

// access returns what nodes need to make copies, and the recovery keys. Both are nil if they are to make none.
func (c *Controller) access(ctx context.Context) (*volumes.Backup, []string, error) {
	b := c.Cluster.Addons.Storage.Backup.WithDefaults()
	if !b.On() {
		return nil, nil, nil
	}
	key, err := job.ReadRecoveryKey(c.Layout)
	if errors.Is(err, os.ErrNotExist) { // a new cluster gets it within a minute
		return nil, nil, nil
	} else if err != nil {
		return nil, nil, fmt.Errorf("read the recovery key: %w", err)
	}
	store, err := c.store(ctx, b)
	if err != nil {
		return nil, nil, err
	}
	return &volumes.Backup{Store: store, Every: b.Every, MaxPause: b.MaxPause, Daily: b.Daily}, backup.Keys(key), nil
}

func (c *Controller) store(ctx context.Context, b config.VolumeBackup) (s restic.Store, _ error) {
	to, err := config.ParseDestination(b.To)
	if err != nil || to.Bucket == "" {
		return restic.Store{URL: to.Path}, err
	}
	s3 := backup.S3{Endpoint: b.S3.Endpoint, Region: b.S3.Region, Proxy: b.S3.Proxy, CredentialsFile: b.S3.CredentialsFile, DefaultProxy: c.Cluster.ProxyConfig()}
	server, err := s3.Server()
	if err != nil {
		return s, err
	}
	server.Path = path.Join("/", to.Bucket, to.Path)
	s.URL, s.Lookup = "s3:"+server.String(), map[string]string{config.S3PathStyle: "path", config.S3HostStyle: "dns"}[b.S3.Addressing]
	if s.Env, err = s3.Environ(); err == nil && b.S3.CAFile != "" {
		s.CA, err = os.ReadFile(b.S3.CAFile)
	}
	if err != nil {
		return s, fmt.Errorf("addons.storage.backup.s3: %w", err)
	}
	if !reflect.DeepEqual(s, c.confined) {
		if err := c.checkConfined(ctx, server.Host, s.Env[0]); err != nil {
			return s, err
		}
		c.confined = s
	}
	return s, nil
}

// checkConfined refuses the volumes' keys if they are the control plane's, or if their server lets them list its backups.
func (c *Controller) checkConfined(ctx context.Context, host, keyID string) error {
	s3 := job.Options(c.Cluster, c.Layout).S3
	if env, err := s3.Environ(); err == nil && env[0] == keyID {
		return errSharedKeys
	}
	server, err := s3.Server()
	if err != nil {
		return err
	}
	if server.Host != host { // it may be another name of the same server; the keys are only shown to their own
		there := *c.Cluster
		there.Etcd.Backup.S3 = c.Cluster.Addons.Storage.Backup.S3
		s3 = job.Options(&there, c.Layout).S3
		s3.Region = "" // that bucket may be in another one
	}
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	s3.CredentialsFile = c.Cluster.Addons.Storage.Backup.S3.CredentialsFile
	for _, to := range c.Cluster.Etcd.Backup.To {
		if d, _ := config.ParseDestination(to); d.Bucket == "" {
			continue
		}
		if opens, err := s3.Opens(ctx, to); err != nil {
			return fmt.Errorf("check that the volumes' keys do not open the control plane's backups: %w", err)
		} else if opens {
			return fmt.Errorf("%w, which cannot list %s at %s", errSharedKeys, to, host)
		}
	}
	return nil
}
