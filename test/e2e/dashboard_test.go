//go:build e2e

package e2e

import (
	"bufio"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/test/must"
	"github.com/hactl/hactl/test/testwait"
)

// showsElsewhere opens the dashboard on a machine that has nothing but the file for it.
func (c *cluster) showsElsewhere(t *testing.T) {
	dir := t.TempDir()
	file := c.must(t, "kubeconfig", "--user", "dashboard", "--root", c.root("m1")).stdout
	must.Do(t, os.WriteFile(filepath.Join(dir, "dashboard.conf"), []byte(file), 0o600))
	cmd := c.Command(t.Context(), "dashboard", "--kubeconfig", "dashboard.conf", "--listen", "127.0.0.1:0")
	cmd.Dir = dir
	out := must.Get(cmd.StdoutPipe())(t)
	must.Do(t, cmd.Start())
	defer func() {
		_ = cmd.Process.Signal(os.Interrupt)
		_ = cmd.Wait()
	}()
	url, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatalf("no address: %v", err)
	}
	testwait.For(t, "the page with the masters' figures", 5*time.Minute, func() error { // there is one figure per minute
		return pageHas(http.DefaultClient, strings.TrimSpace(url), "<title>dev · ", "<h2>m3 ", `<path class="line0"`, `<path class="line2"`)
	})
}
