package main

import (
	"crypto/subtle"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
)

// newest is the number of entries on the page.
const newest = 20

// store appends entries to a file, one per line. GET returns the newest as JSON, and POST adds its body.
type store struct {
	password string

	mu      sync.Mutex
	file    *os.File
	entries []string // the newest
}

func openStore(name, password string) (*store, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(f)
	if err != nil {
		return nil, err
	}
	s := &store{password: password, file: f}
	whole := string(text[:strings.LastIndexByte(string(text), '\n')+1]) // a power cut can leave half a line
	for line := range strings.Lines(whole) {
		s.remember(strings.TrimSuffix(line, "\n"))
	}
	return s, f.Truncate(int64(len(whole)))
}

func (s *store) remember(entry string) {
	s.entries = append(s.entries[max(0, len(s.entries)-newest+1):], entry)
}

func (s *store) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if _, password, _ := r.BasicAuth(); subtle.ConstantTimeCompare([]byte(password), []byte(s.password)) != 1 {
		http.Error(w, "wrong password", http.StatusUnauthorized)
		return
	}
	body, err := io.ReadAll(r.Body)
	if err == nil && r.Method == http.MethodPost {
		err = s.add(strings.Join(strings.Fields(string(body)), " "))
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	s.mu.Lock()
	entries := s.entries
	s.mu.Unlock()
	_ = json.NewEncoder(w).Encode(entries) // fails if the client has left
}

// add returns when the entry is on the disk.
func (s *store) add(entry string) error {
	s.mu.Lock()
	_, err := s.file.WriteString(entry + "\n")
	if err == nil {
		s.remember(entry)
	}
	s.mu.Unlock()
	if err != nil {
		return err
	}
	return s.file.Sync() // without the lock, so that readers do not wait for the disk
}
