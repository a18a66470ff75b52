package mounts

import (
	"reflect"
	"testing"
)

func TestParse(t *testing.T) {
	const table = `/dev/a / ext4 rw 0 0
tmpfs /srv/with\040space\134040 tmpfs rw,noexec 0 0

no mount
`
	want := []Mount{{"/", "ext4", []string{"rw"}}, {`/srv/with space\040`, "tmpfs", []string{"rw", "noexec"}}}
	if got := Parse(table); !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
