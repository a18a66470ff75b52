package main

import (
	"flag"
	"strings"
	"testing"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/ops/undelete"
)

func TestUndeleteFromTheDesk(t *testing.T) {
	d := newDesk(t, `echo "$@"`)
	d.want(0, "undelete --namespace=shop --yes=true --at=10m ago -- deploy/web\n", "undelete", "deploy/web", "-n", "shop", "--at", "10m ago", "--yes")
	local := time.Date(2020, 1, 2, 14, 2, 11, 0, time.Local).Format(time.RFC3339)
	d.want(0, "backup get --at="+local+" -- cm/a\n", "backup", "get", "cm/a", "--at", "2020-01-02 14:02:11")
	d.want(0, "backup history --since="+local+"\n", "backup", "history", "--since", "2020-01-02 14:02:11")
	d.want(0, "backup history --since=10m ago\n", "backup", "history", "--since", "10m ago")
	d.want(0, "backup history --from=s3://bucket/prod\n", "backup", "history", "--from", "s3://bucket/prod")
	d.want(0, "undelete --from=/root/prod.age -- ns/shop\n", "undelete", "ns/shop", "--from", "/root/prod.age", "--via", "m2")
	d.want(exitcode.Usage, "", "undelete", "ns/shop", "--from", "prod.age")
	d.want(exitcode.Usage, "", "undelete", "ns/shop", "--at", "soon")
	d.want(exitcode.Usage, "", "undelete", "ns/shop", "--context", "prod", "--identity", "recovery.key") // no key goes to a master
}

func TestUndeleteWantsOneObject(t *testing.T) {
	d := newDesk(t, "exit 9")
	for want, args := range map[string][]string{
		`got []`: nil, `got ["shop"]`: {"shop"}, `got ["ns/a" "ns/b"]`: {"ns/a", "ns/b"}, `got ["ns/"]`: {"ns/"},
		"is not TYPE/NAME": {"ns/a", "--without="}, "is not a master": {"ns", "a", "--from", "prod.age"},
	} {
		if _, err := d.run(t.Context(), "", append([]string{"undelete", "--root", "none"}, args...)...); exitcode.Of(err) != exitcode.Usage || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", args, err, want)
		}
	}
}

func TestAnUndeletePlanIsText(t *testing.T) {
	const evil = "a\x1b[2J\ncreate  forged\u202e"
	var out strings.Builder
	p := &undelete.Plan{Object: evil, Steps: []*undelete.Step{{Action: undelete.Lost, Namespace: evil, Object: evil, Note: evil}}, Warnings: []string{evil}}
	p.AsOf.Source = evil
	err := printUndeletePlan(cli.NewContext(testApp(), flag.NewFlagSet("", 0), nil), &env{stdout: &out, stderr: &out}, p)
	if err != nil || strings.ContainsAny(out.String(), "\x1b\u202e") || strings.Contains(out.String(), "\ncreate") || strings.Count(out.String(), "forged") != 6 {
		t.Errorf("%q, %v", out.String(), err)
	}
}
