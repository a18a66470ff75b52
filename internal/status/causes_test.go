package status

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// The cause stands first, its effects with it, and what is the same on several masters is one.
func TestCausesComeBeforeEffects(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*Report)
		want   string // cause > effects; the next cause
	}{
		"a master is lost":  {func(r *Report) { loseMaster(r, 1) }, "degraded master-unreachable m2 > etcd-no-spare etcd"},
		"most masters lost": {func(r *Report) { loseMaster(r, 1); loseMaster(r, 2); endQuorum(r) }, "down master-unreachable m2, master-unreachable m3 > etcd-no-quorum etcd, apiserver-none apiserver, front-door front door, singleton-unknown kube-scheduler, singleton-unknown kube-controller-manager"},
		"a firewall": {func(r *Report) {
			r.Masters[0].Blocked = []Blocked{{"m3", "10.0.0.3:2380", "no answer"}}
			r.Etcd.Members[2].Leader = ""
		}, "degraded port-blocked m3 > etcd-no-leader etcd/m3"},
		"a program exits at every start": {func(r *Report) {
			r.Singletons[0].Holder = ""
			for i := range r.Masters {
				r.Masters[i].Processes[3].Active = "activating"
			}
		}, "degraded process-not-active m1/podmaster@kube-scheduler, process-not-active m2/podmaster@kube-scheduler, process-not-active m3/podmaster@kube-scheduler > singleton-no-holder kube-scheduler"},
		"two that have nothing to do with each other": {func(r *Report) {
			loseAPIServer(r, 0)
			r.Masters[1].Processes[2].Active = "failed"
		}, "degraded apiserver-not-ready m1/kube-apiserver; degraded process-not-active m2/hactl-lb"},
	} {
		r := judged(3, tt.change)
		var got []string
		n := 0
		for _, c := range Causes(r.Reasons) {
			list := func(reasons []Reason) string {
				var all []string
				for _, x := range reasons {
					n++
					all = append(all, x.Code+" "+x.Object)
				}
				return strings.Join(all, ", ")
			}
			text := string(c.Level) + " " + list(c.Reasons)
			if len(c.Effects) > 0 {
				text += " > " + list(c.Effects)
			}
			got = append(got, text)
		}
		if text := strings.Join(got, "; "); text != tt.want || n != len(r.Reasons) {
			t.Errorf("%s:\n got %s\nwant %s", name, text, tt.want)
		}
	}
}

// No fault hides another one: every reason is under exactly one cause, whatever is wrong.
func TestCausesKeepEveryReason(t *testing.T) {
	for _, c := range rules {
		r := judged(c.masters, c.change)
		n := 0
		for _, x := range Causes(r.Reasons) {
			if len(x.Reasons) == 0 {
				t.Errorf("%s: effects without a cause: %+v", c.name, x)
			}
			n += len(x.Reasons) + len(x.Effects)
		}
		if n != len(r.Reasons) {
			t.Errorf("%s: %d of %d reasons", c.name, n, len(r.Reasons))
		}
	}
}

func TestTogether(t *testing.T) {
	got := MergeReasons([]Reason{
		{Code: "a", Object: "m1/x", Text: "x of m1 ended: m1.", Hint: "on m1: look x"},
		{Code: "a", Object: "m2/x", Text: "x of m2 ended: m2.", Hint: "on m2: look x"},
		{Code: "a", Object: "m1/x", Text: "x of m10 ended", Hint: "on m1: look x"},
		{Code: "a", Object: "etcd/m3", Text: "x of m3 ended: m3.", Hint: "on m3: look x"},
	})
	dev := MergeReasons([]Reason{
		{Object: "m1", Text: "m1 is off", Hint: "hactl dev start m1"}, {Object: "m2", Text: "m2 is off", Hint: "hactl dev start m2"},
		{Object: "m1", Text: "m1 is late", Hint: "hactl cert renew --root /d/m1"}, {Object: "m2", Text: "m2 is late", Hint: "hactl cert renew --root /d/m2"},
	})
	if len(dev) != 2 || dev[0].Hint != "hactl dev start m1; hactl dev start m2" || dev[1].Hint != "hactl cert renew --root /d/m1; hactl cert renew --root /d/m2" {
		t.Errorf("in dev: %+v", dev)
	}
	if len(got) != 2 || got[0].Text != "x of m1, m2 and m3 ended: m1, m2 and m3." || got[0].Hint != "on m1, m2 and m3: look x" || got[1].Text != "x of m10 ended" {
		t.Errorf("%+v", got)
	}
}

func TestSince(t *testing.T) {
	r := healthy(3)
	at := func(n int) time.Time { return now.Add(-time.Duration(n) * time.Minute) }
	r.Masters[0].Watchdog.Notices = []WatchNotice{{Name: "disk:/d", Code: CodeDiskLow, Since: at(1)}}
	r.Masters[1].Watchdog.Notices = []WatchNotice{{Name: "disk:/d", Code: CodeDiskLow, Since: at(2)}, {Name: "etcd", Code: CodeEtcdUsage, Since: at(3)}}
	r.Masters[1].OwnEtcd, r.Masters[2].OwnEtcd = &OwnEtcd{AloneSince: at(4)}, &OwnEtcd{AloneSince: at(5)}
	r.Masters[2].Processes[0] = Process{Name: "hactl-etcd", Active: "failed", Since: at(6)}
	r.Masters[2].Processes[1] = Process{Name: "kube-apiserver", Active: "activating", Since: at(7)}
	for x, want := range map[Reason]time.Time{
		{Code: CodeDiskLow, Object: "m2/disk:/d"}:                 at(2),
		{Code: CodeEtcdUsage, Object: "etcd"}:                     at(3),
		{Code: CodeEtcdNoLeader, Object: "etcd/m2"}:               at(4),
		{Code: CodeEtcdNoQuorum, Object: "etcd"}:                  at(5),
		{Code: CodeProcessNotActive, Object: "m3/hactl-etcd"}:     at(6),
		{Code: CodeProcessNotActive, Object: "m3/kube-apiserver"}: {},
		{Code: CodeClockSkew, Object: "m1"}:                       {},
	} {
		if got := r.Since(x); !got.Equal(want) {
			t.Errorf("%s of %s: %v, want %v", x.Code, x.Object, got, want)
		}
	}
}

// What a reason says follows from what is known of the fault.
func TestTexts(t *testing.T) {
	full := func(since time.Duration) func(*Report) {
		return func(r *Report) {
			r.Etcd.Members[0].Alarms, r.Etcd.Members[0].DBInUse = []string{"NOSPACE"}, 8<<30
			r.Masters[0].Watchdog.Notices = []WatchNotice{{Name: "etcd", Code: CodeEtcdUsage, Since: now.Add(-since)}}
		}
	}
	silent := func(why string, which ...int) func(*Report) {
		return func(r *Report) {
			for _, i := range which {
				loseMaster(r, i)
				r.Masters[i].Agent.Error = why
			}
			if len(which) > 1 {
				endQuorum(r)
			}
		}
	}
	expiring := func(notices ...WatchNotice) func(*Report) {
		return func(r *Report) {
			expire(r, 5*24*time.Hour)
			r.Masters[0].Watchdog.Notices = notices
		}
	}
	for name, tt := range map[string]struct {
		change           func(*Report)
		code, text, hint string
	}{
		"full a moment ago":      {full(time.Minute), CodeEtcdAlarm, "hactl is dropping old revisions", "hactl etcd usage"},
		"full for long":          {full(3 * time.Minute), CodeEtcdAlarm, "Delete something", "hactl etcd usage"},
		"a machine that is off":  {silent("no answer within 1s", 1), CodeMasterUnreachable, "powered off, or cut off from the network", switchOn},
		"a machine that is on":   {silent("connection refused", 1), CodeMasterUnreachable, "the machine is on", "on m2: systemctl list-units --failed"},
		"most machines off":      {silent("no answer within 1s", 1, 2), CodeEtcdNoQuorum, "1 of 3 voters", switchOn},
		"most machines on":       {silent("connection refused", 1, 2), CodeEtcdNoQuorum, "1 of 3 voters", "on another master: hactl status; on m2 and m3: systemctl start hactl-etcd"},
		"a certificate to renew": {expiring(), CodeCertificateExpiring, "in 5 days", "on m1: hactl cert renew"},
		"a CA, which renewal keeps": {func(r *Report) {
			end := r.Time.Add(5*24*time.Hour + time.Hour)
			r.Masters[0].Certificates = []Certificate{{File: "apiserver-etcd-client.crt", NotAfter: end}, {File: "etcd/ca.crt", NotAfter: end}}
		}, CodeCertificateExpiring, "etcd/ca.crt (and 1 more)", "on m1: hactl cert rotate-ca etcd"},
		"a certificate that ends before a CA": {func(r *Report) {
			r.Masters[0].Certificates = []Certificate{{File: "apiserver.crt", NotAfter: r.Time.Add(time.Hour)}, {File: "ca.crt", NotAfter: r.Time.Add(48 * time.Hour)}}
		}, CodeCertificateExpiring, "apiserver.crt (and 1 more)", "on m1: hactl cert renew"},
		"a certificate that cannot be renewed": {expiring(WatchNotice{Name: "certificates", Code: CodeCertificateOverdue}), CodeCertificateExpiring, "in 5 days", ""},
		"a member cut off":                     {func(r *Report) { r.Etcd.Members[2].Leader = "" }, CodeEtcdNoLeader, "losing one more", "on m3: journalctl -u hactl-etcd -n 50"},
		"a program that just started":          {func(r *Report) { r.Masters[0].Processes[3].Active = "activating" }, CodeProcessNotActive, "kube-scheduler of m1 is starting", "on m1: journalctl -u podmaster@kube-scheduler -n 50"},
		"one that always ends": {func(r *Report) {
			r.Masters[0].Processes[3].Active, r.Masters[0].Processes[3].Restarts = "activating", 9
		}, CodeProcessNotActive, "exits at every start", "on m1: journalctl -u podmaster@kube-scheduler -n 50"},
		"a restart that did not help": {func(r *Report) {
			r.Masters[0].Watchdog.Targets[0] = WatchTarget{Name: "kube-apiserver", Held: true, Cause: "budget spent", Detail: "5 restarts within 10m0s"}
		}, CodeWatchdogHeld, "tries again later (5 restarts within 10m0s)", "on m1: journalctl -u kube-apiserver -n 50"},
	} {
		r := judged(3, tt.change)
		i := slices.IndexFunc(r.Reasons, func(x Reason) bool { return x.Code == tt.code })
		if i < 0 || !strings.Contains(r.Reasons[i].Text, tt.text) || r.Reasons[i].Hint != tt.hint {
			t.Errorf("%s: %+v\nwant %s: %s, try %q", name, r.Reasons, tt.code, tt.text, tt.hint)
		}
	}
}

// Commands for a cluster of hactl dev find it: without --root they would look for a real master.
func TestHintsOfDevFindTheirMaster(t *testing.T) {
	for _, c := range rules {
		r := judged(c.masters, c.change, inDev)
		for _, x := range r.Reasons {
			for command := range strings.SplitSeq(x.Hint, "; ") {
				if strings.HasPrefix(command, "hactl ") && !strings.HasPrefix(command, "hactl dev ") && !strings.Contains(command, " --root /home/ada/") {
					t.Errorf("%s: %s: try %s", c.name, x.Text, command)
				}
			}
		}
	}
}

// Each member is replaced below its own --root.
func TestReplacingAMemberOfDev(t *testing.T) {
	const dir = "/home/ada/.local/state/hactl/dev/"
	for want, change := range map[string]func(*Report){
		"hactl etcd member replace m2 --root " + dir + "m2": func(r *Report) { r.Masters[1].Outside = "it was removed" },
		"hactl recover --keep m2 --root " + dir + "m2":      func(r *Report) { r.Etcd.Clusters = [][]string{{"m1"}, {"m2", "m3"}} },
	} {
		r := judged(3, change, inDev)
		if !slices.ContainsFunc(r.Reasons, func(x Reason) bool { return strings.Contains(x.Hint, want) }) {
			t.Errorf("%+v\nwant: try %s", r.Reasons, want)
		}
	}
}

// What was paused on purpose is continued, not examined.
func TestHintsForPausedProcesses(t *testing.T) {
	for _, tt := range []struct {
		change     func(*Report)
		paused     []string // of m2
		code, hint string
	}{
		{func(r *Report) { loseAPIServer(r, 1) }, []string{"kube-apiserver"}, CodeAPIServerNotReady, "hactl dev resume m2 kube-apiserver"},
		{func(r *Report) { loseAPIServer(r, 1) }, []string{"hactl-etcd"}, CodeAPIServerNotReady, "hactl dev logs m2 kube-apiserver"},
		{func(r *Report) { loseEtcd(r, 1); loseEtcd(r, 2); endQuorum(r) }, []string{"hactl-etcd"}, CodeEtcdNoQuorum, "hactl dev resume m2 hactl-etcd"},
		{func(r *Report) { r.Singletons[1].Renewed = now.Add(-time.Hour) }, []string{"kube-controller-manager"}, CodeSingletonSilent,
			"hactl dev resume m2 kube-controller-manager"},
	} {
		r := healthy(3)
		tt.change(r)
		inDev(r)
		r.Masters[1].Paused = tt.paused
		Judge(r)
		i := slices.IndexFunc(r.Reasons, func(x Reason) bool { return x.Code == tt.code })
		if i < 0 || r.Reasons[i].Hint != tt.hint {
			t.Errorf("%v paused: %+v, want %s: try %s", tt.paused, r.Reasons, tt.code, tt.hint)
		}
	}
}
