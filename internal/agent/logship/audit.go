package logship

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// backupTime is how the API server names a rotated file: audit-2026-01-02T15-04-05.000.log.
const backupTime = "2006-01-02T15-04-05.000"

// Audit is the API server's audit log at path, with its rotated files. It starts at the top of the current file.
//
// A position is "FILE OFFSET", where FILE is a hash of the file's first event. Unlike a name or an inode,
// that survives a rotation and is never reused.
func Audit(path string) Source {
	return Source{"audit", func(_ context.Context, from string, b *batch) error { return readAudit(path, from, b) }}
}

func readAudit(path, from string, b *batch) error {
	files, err := openAudit(path)
	defer closeAll(files)
	if err != nil || len(files) == 0 {
		return err
	}
	id, rest, _ := strings.Cut(from, " ")
	offset, _ := strconv.ParseInt(rest, 10, 64)
	first := slices.IndexFunc(files, func(f auditFile) bool { return f.id == id })
	switch {
	case from == "":
		first = len(files) - 1
	case first < 0: // it was deleted, so all others are newer
		first, offset = 0, 0
	}
	for _, f := range files[first:] {
		if err := f.read(offset, b); err != nil || b.full() {
			return err
		}
		offset = 0
	}
	return nil
}

type auditFile struct {
	*os.File
	id string
}

// openAudit opens the files that have an event, oldest first. Only the last one may still grow.
func openAudit(path string) (files []auditFile, err error) {
	// The current file comes first. If it is rotated now, it is found twice, and not skipped.
	current, err := appendOpen(nil, path)
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(filepath.Dir(path))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return current, err
	}
	ext := filepath.Ext(path)
	prefix := strings.TrimSuffix(filepath.Base(path), ext) + "-"
	for _, e := range entries { // sorted by name, and so by time
		stamp, ours := strings.CutPrefix(e.Name(), prefix)
		if _, err := time.Parse(backupTime, strings.TrimSuffix(stamp, ext)); err != nil || !ours {
			continue
		}
		if files, err = appendOpen(files, filepath.Join(filepath.Dir(path), e.Name())); err != nil {
			return append(files, current...), err
		}
	}
	if len(current) > 0 && slices.ContainsFunc(files, func(f auditFile) bool { return f.id == current[0].id }) {
		closeAll(current)
		return files, nil
	}
	return append(files, current...), nil
}

// appendOpen adds the file at path, unless it is missing or has no whole line yet.
func appendOpen(files []auditFile, path string) ([]auditFile, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return files, nil
	}
	if err != nil {
		return files, err
	}
	// An event begins with its unique auditID, so the start of a long one is enough.
	start, err := bufio.NewReader(f).ReadSlice('\n')
	switch {
	case errors.Is(err, io.EOF):
		return files, f.Close()
	case err != nil && !errors.Is(err, bufio.ErrBufferFull):
		return files, errors.Join(err, f.Close())
	}
	sum := sha256.Sum256(start)
	return append(files, auditFile{f, hex.EncodeToString(sum[:12])}), nil
}

func closeAll(files []auditFile) {
	for _, f := range files {
		_ = f.Close()
	}
}

// read adds the whole lines after offset to b.
func (f auditFile) read(offset int64, b *batch) error {
	for r := bufio.NewReader(io.NewSectionReader(f, offset, math.MaxInt64-offset)); !b.full(); {
		text, err := r.ReadBytes('\n')
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		event := struct{ StageTimestamp time.Time }{time.Now()}
		_ = json.Unmarshal(text, &event) // a line that a power cut has damaged is sent as it is
		b.add(line{time: event.StageTimestamp, text: string(text[:len(text)-1])})
		offset += int64(len(text))
		b.end = fmt.Sprintf("%s %d", f.id, offset)
	}
	return nil
}
