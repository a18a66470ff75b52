package status

import "time"

// Since says since when a reason holds, if the report knows.
func (r *Report) Since(x Reason) time.Time {
	var first time.Time
	earlier := func(t time.Time) {
		if sooner := !t.IsZero() && t.Before(first); first.IsZero() || sooner {
			first = t
		}
	}
	for _, a := range r.Addons {
		if x.Object == "addon:"+a.Name {
			earlier(a.Since)
		}
	}
	if r.Failover != nil {
		for _, n := range r.Failover.Silent {
			if x.Object == "nodes:"+n.Stage {
				earlier(n.Since)
			}
		}
	}
	for _, m := range r.Masters {
		if m.Watchdog != nil {
			for _, n := range m.Watchdog.Notices {
				if sameObject := x.Object == n.Name || x.Object == m.Name+"/"+n.Name; n.Code == x.Code && sameObject {
					earlier(n.Since)
				}
			}
		}
		leaderless := x.Code == CodeEtcdNoLeader && x.Object == "etcd/"+m.Name
		alone := x.Code == CodeEtcdNoQuorum || leaderless
		if alone && m.OwnEtcd != nil {
			earlier(m.OwnEtcd.AloneSince)
		}
		for _, p := range m.Processes {
			stopped := p.Active == "failed" || p.Active == "inactive" // others change every moment
			if x.Code == CodeProcessNotActive && x.Object == m.Name+"/"+p.Name && stopped {
				earlier(p.Since)
			}
		}
	}
	return first
}
