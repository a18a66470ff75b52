package past

import (
	"errors"
	"fmt"
	"os"

	"github.com/hactl/hactl/internal/backup"
	"github.com/hactl/hactl/internal/base/atomicfile"
	"github.com/hactl/hactl/internal/base/exitcode"
)

// roomStep is how many bytes are written between two checks of the free space.
const roomStep = 32 << 20

// scratch is a temporary file without a name, so that nothing is left if the program is killed. It never takes
// the space that etcd needs.
type scratch struct {
	file          *os.File
	paced         *atomicfile.PacedWriter
	dir           string
	size, allowed int64
}

func newScratch(dir string) (*scratch, error) {
	f, err := os.CreateTemp(dir, ".hactl-")
	if err != nil {
		return nil, exitcode.Errorf(exitcode.Failed, "create a temporary file: %w", err).WithHint("set TMPDIR to a directory that you can write to")
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &scratch{file: f, paced: atomicfile.NewPacedWriter(f), dir: dir}, nil
}

func (s *scratch) Write(p []byte) (int, error) {
	if end := s.size + int64(len(p)); end > s.allowed {
		room, err := backup.WorkRoom(s.dir)
		if err != nil {
			return 0, err
		}
		if room < int64(len(p))+roomStep {
			return 0, exitcode.Errorf(exitcode.Refused, "%s has too little free space for a copy of etcd's data", s.dir).
				WithHint("set TMPDIR to a directory on another disk")
		}
		s.allowed = end + roomStep
	}
	n, err := s.paced.Write(p)
	s.size += int64(n)
	return n, err
}

// path returns a path with which this process can open the file.
func (s *scratch) path() string { return fmt.Sprintf("/dev/fd/%d", s.file.Fd()) }

func (s *scratch) close() { _ = s.file.Close() }
