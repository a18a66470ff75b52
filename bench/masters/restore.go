package main

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"time"

	"github.com/hactl/hactl/test/hosts"
)

// fillings is the number of ConfigMaps for a backup of 100 MB. Their content cannot be
// compressed.
const fillings = 150

// restore backs up a cluster with data, wipes all its masters, and restores it.
func (b *bench) restore(ctx context.Context, names []string) error {
	write, err := b.writer(ctx, names, "")
	if err != nil {
		return err
	}
	for range fillings {
		text := make([]byte, 690<<10)
		_, _ = rand.Read(text)
		fill, err := b.writer(ctx, names[:1], base64.StdEncoding.EncodeToString(text))
		if err != nil {
			return err
		}
		if err := b.until(ctx, "a large write", fill); err != nil {
			return err
		}
	}
	const backup, key = "/root/backup.age", "/root/key"
	if _, err := b.hactl(ctx, names[0], "backup", "save", backup); err != nil {
		return fmt.Errorf("save a backup: %w", err)
	}
	text, err := b.hactl(ctx, names[0], "backup", "key")
	if err != nil {
		return fmt.Errorf("the backups' key: %w", err)
	}
	data, err := b.Host(1).ReadFile(ctx, backup)
	if err != nil {
		return err
	}
	if err := b.Each(names, func(h *hosts.Host) error {
		if err := h.WriteFile(ctx, backup, data, 0o600); err != nil {
			return err
		}
		if err := h.WriteFile(ctx, key, []byte(text), 0o600); err != nil {
			return err
		}
		_, err := b.hactl(ctx, h.Name(), "reset", "--force", "--yes")
		return err
	}); err != nil {
		return err
	}
	began := time.Now()
	done := make(chan error, 1)
	go func() {
		done <- b.Each(names, func(h *hosts.Host) error {
			_, err := b.hactl(ctx, h.Name(), "restore", "--yes", "--identity", key, backup)
			return err
		})
	}()
	if err := b.until(ctx, "a write", write); err != nil {
		return err
	}
	b.add(rowRestore, time.Since(began))
	if err := <-done; err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	if err := b.healthy(ctx, names[0]); err != nil {
		return err
	}
	b.add(rowRestoreHealthy, time.Since(began))
	return nil
}
