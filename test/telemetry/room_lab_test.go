//go:build lab

package telemetry

import (
	"net/http"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/addons/builtin"
	"github.com/hactl/hactl/test/must"
)

func TestACappedLogStoreLeavesTheReserveFree(t *testing.T) {
	for want, flags := range map[int][]string{http.StatusOK: nil, http.StatusTooManyRequests: builtin.LogStore().Capped(1 << 50)[1:]} {
		s := victoriaLogs(t, flags...)
		resp, err := http.Post("http://"+s.address+"/insert/jsonline", "application/stream+json", strings.NewReader(`{"_msg": "hello"}`))
		must.Do(t, err)
		must.Do(t, resp.Body.Close())
		set := must.Get(get("http://" + s.address + "/flags"))(t)
		if resp.StatusCode != want || strings.Contains(set, `minFreeDiskSpaceBytes="2GiB"`) != (flags == nil) {
			t.Errorf("with %q: %s\n%s", flags, resp.Status, set)
		}
	}
}
