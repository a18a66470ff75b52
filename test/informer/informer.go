// Package informer runs a program with client-go's informer, as every controller has one, and asks it
// which ConfigMaps it has been told of. The program is in test/kwok/informer.
package informer

import (
	"bufio"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/programs"
	"github.com/hactl/hactl/test/testwait"
)

// patience is how long the news may take on a busy machine.
const patience = 3 * time.Minute

// Informer is a running program.
type Informer struct {
	cmd     *exec.Cmd
	ask     io.WriteCloser
	answers *bufio.Reader
}

// Program returns the path of the program, which it builds if necessary.
func Program(t testing.TB) string {
	t.Helper()
	dir, _, err := programs.Find(t.Context(), programs.KWOK)
	must.Do(t, err)
	return filepath.Join(dir, "informer")
}

// Start starts cmd, the program with its arguments. It runs until End, or the end of the test.
func Start(t testing.TB, cmd *exec.Cmd) *Informer {
	t.Helper()
	cmd.Stderr = t.Output()
	ask := must.Get(cmd.StdinPipe())(t)
	answers := must.Get(cmd.StdoutPipe())(t)
	must.Do(t, cmd.Start())
	in := &Informer{cmd, ask, bufio.NewReader(answers)}
	t.Cleanup(func() { in.End(t) })
	return in
}

// End ends the program. It fails the test if the program was started with -strict, and a watch ended
// with an error that a controller would log.
func (in *Informer) End(t testing.TB) {
	t.Helper()
	if in.cmd.ProcessState != nil {
		return
	}
	_ = in.ask.Close()
	if err := in.cmd.Wait(); err != nil {
		t.Errorf("%s: %v", in.cmd, err)
	}
}

// Told returns the ConfigMaps that it has been told of, such as "default/web@1234", sorted, with their
// resource versions.
func (in *Informer) Told(t testing.TB) []string {
	t.Helper()
	must.Get(fmt.Fprintln(in.ask))(t)
	all := must.Get(in.answers.ReadString('\n'))(t)
	return strings.Fields(all)
}

// Knows waits until it has been told of these ConfigMaps of the default namespace.
func (in *Informer) Knows(t testing.TB, names []string) {
	t.Helper()
	testwait.For(t, "the informer to be told of all writes", patience, func() error {
		told := map[string]bool{}
		for _, one := range in.Told(t) {
			name, _, _ := strings.Cut(strings.TrimPrefix(one, "default/"), "@")
			told[name] = true
		}
		for _, name := range names {
			if !told[name] {
				return fmt.Errorf("not of %s, one of %d; it knows %d", name, len(names), len(told))
			}
		}
		return nil
	})
}
