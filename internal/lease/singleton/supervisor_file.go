package singleton

import "github.com/hactl/hactl/internal/base/ondisk"

// supervisedFile is the path of a file that exists while the lock is held: a manifest, whose pod
// kubelet runs.
type supervisedFile string

func (f supervisedFile) kill() error {
	return ondisk.Remove(string(f))
}
