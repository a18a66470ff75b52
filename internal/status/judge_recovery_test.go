package status

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// hactl recover is suggested if nothing else helps, and not while a master may come back.
func TestRecoveryIsSuggestedOnlyIfNeeded(t *testing.T) {
	alone := func(d time.Duration) *OwnEtcd { return &OwnEtcd{Data: DataIntact, AloneSince: now.Add(-d)} }
	lost := &OwnEtcd{Data: "lost"}
	for name, tt := range map[string]struct {
		m1, m2, m3 *OwnEtcd // of three masters; nil: it is unreachable
		want       string
		dev        bool
	}{
		"two are silent for long":              {m3: alone(10 * time.Minute), want: "start m1,m2 or repair the network; only if they are permanently lost: on m3: hactl recover --lost m1,m2"},
		"two are silent, as in a reboot":       {m3: alone(40 * time.Second)},
		"two have lost their data":             {lost, lost, alone(time.Second), "on m3: hactl recover", false},
		"two have damaged data":                {&OwnEtcd{Data: "damaged"}, lost, alone(time.Second), "on m3: hactl recover", false},
		"one has lost them, and one is silent": {m1: lost, m3: alone(10 * time.Minute), want: "start m2 or repair the network; only if they are permanently lost: on m3: hactl recover --lost m2"},
		"the same for a moment":                {m1: lost, m3: alone(10 * time.Second)},
		"two have their data and do not run":   {m1: alone(time.Hour), m2: lost, m3: alone(time.Hour)},
		"nobody has any":                       {lost, lost, lost, "on every master: hactl restore", false},
		"nor has the spare":                    {lost, lost, &OwnEtcd{Data: "none", Spare: &Spare{}}, "on every master: hactl restore", false},
		"in hactl dev":                         {lost, lost, alone(0), "hactl dev recover", true},
	} {
		r := healthy(3)
		r.Dev = tt.dev
		for i, o := range []*OwnEtcd{tt.m1, tt.m2, tt.m3} {
			if loseEtcd(r, i); o == nil {
				loseMaster(r, i)
			}
			r.Masters[i].OwnEtcd = o
		}
		endQuorum(r)
		r.Etcd.Members[2].Reachable = true
		Judge(r)
		hint := ""
		for _, reason := range r.Reasons {
			if reason.Code == CodeEtcdNoQuorum {
				hint = reason.Hint
			}
		}
		if tt.want == "" && (hint == "" || strings.Contains(hint, "recover")) || tt.want != "" && hint != tt.want {
			t.Errorf("%s: try %q, want %q", name, hint, tt.want)
		}
	}
}

// If the only master has lost its data, only a backup helps, whether or not its other parts run.
func TestRestoreIsSuggestedIfNobodyHasData(t *testing.T) {
	for _, tt := range []struct {
		data, dir string
		dev       bool
		want      string // empty: no restore
	}{
		{DataLost, "", false, "on m1: hactl restore"},
		{DataLost, "/d", true, "hactl dev down --dir /d; hactl restore --name m1 --root /d/m1; hactl dev up --dir /d"},
		{DataLost, "", true, "hactl dev down; hactl restore --name m1 --root /d/m1; hactl dev up"},
		{DataIntact, "", true, ""},
		{"none", "", true, ""},
	} {
		for _, runs := range []bool{false, true} {
			r := healthy(1)
			r.Dev, r.DevDir = tt.dev, tt.dir
			if loseEtcd(r, 0); !runs {
				loseMaster(r, 0)
			}
			endQuorum(r)
			if r.Masters[0].OwnEtcd = (&OwnEtcd{Data: tt.data}); tt.dev {
				r.Masters[0].Root = "/d/m1"
			}
			Judge(r)
			hint := r.Reasons[0].Hint
			if r.Answered != runs || tt.want != "" && hint != tt.want || tt.want == "" && strings.Contains(hint, "restore") {
				t.Errorf("data %s, the rest runs %v: try %q, want %q", tt.data, runs, hint, tt.want)
			}
		}
	}
}

// If a master has no member, the reason is shown if it is known.
func TestWhyAMasterHasNoMember(t *testing.T) {
	for _, tt := range []struct {
		own        *OwnEtcd
		code, hint string
	}{
		{nil, CodeEtcdMemberMissing, "hactl etcd member list"},
		{&OwnEtcd{Data: DataIntact}, CodeEtcdMemberMissing, "hactl etcd member list"},
		{&OwnEtcd{Data: "lost", Rejoins: "recovered on m3"}, CodeEtcdMemberAnew, ""},
		{&OwnEtcd{Data: DataIntact, Overtaken: "restored on m3"}, CodeEtcdMemberOvertaken, "on m2: hactl restore, with the same backup"},
	} {
		r := healthy(3)
		r.Etcd.Members = append(r.Etcd.Members[:1], r.Etcd.Members[2])
		r.Masters[1].OwnEtcd = tt.own
		Judge(r)
		if len(r.Reasons) == 0 || r.Reasons[0].Code != tt.code || r.Reasons[0].Hint != tt.hint {
			t.Errorf("with %+v: %+v, want %s", tt.own, r.Reasons, tt.code)
		}
	}
}

// A member without its data is shown as one fault with one next command, which needs a quorum.
func TestLostDataHaveOneNextCommand(t *testing.T) {
	for _, tt := range []struct{ quorum, dev, want string }{
		{"yes", "", "on m2: hactl etcd member replace m2"},
		{"yes", "/d/m2", "hactl etcd member replace m2 --root /d/m2"},
		{"no", "", "on another master: hactl status; on m3: systemctl start hactl-etcd"},
	} {
		r := healthy(3)
		r.Dev = tt.dev != ""
		loseEtcd(r, 1)
		m := &r.Masters[1]
		m.Root, m.OwnEtcd = tt.dev, &OwnEtcd{Data: DataLost}
		m.Processes[0].Active, m.Processes[0].Restarts, m.Processes[0].LastExit = "activating", 40, "exit 3"
		if tt.quorum == "no" {
			loseEtcd(r, 2)
			endQuorum(r)
		}
		Judge(r)
		var hints []string
		for _, c := range Causes(r.Reasons) {
			if !slices.ContainsFunc(c.Reasons, func(x Reason) bool { return x.Code == CodeEtcdDataLost }) {
				continue
			}
			for _, x := range append(slices.Clone(c.Reasons), c.Effects...) {
				if x.Hint != "" && strings.Contains(x.Object, "m2") || x.Code == CodeEtcdNoQuorum {
					hints = append(hints, x.Hint)
				}
			}
		}
		if !slices.Equal(hints, []string{tt.want}) {
			t.Errorf("quorum %s, dev %q: %q, want %q", tt.quorum, tt.dev, hints, tt.want)
		}
	}
}
