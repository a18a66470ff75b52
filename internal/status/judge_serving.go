package status

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

func (j *judge) apiServers() {
	if j.noAPIServer() {
		var whys []string
		for _, a := range j.r.APIServers {
			whys = append(whys, a.Master+": "+cmp.Or(a.Why, "not ready"))
		}
		hint := j.hint.anyProcess("kube-apiserver")
		if j.r.Etcd.Quorum == No {
			hint = "" // they wait for etcd, whose reason has the right hint
		}
		j.add(LevelDown, CodeAPIServerNone, "apiserver", hint,
			"no API server is ready: %s", cmp.Or(strings.Join(whys, "; "), "there is none"))
		return
	}
	for _, a := range j.r.APIServers {
		object := a.Master + "/kube-apiserver"
		switch {
		case a.Ready == Yes, j.lost[a.Master]:
		case a.Ready != No:
			j.add(LevelDegraded, CodeAPIServerUnknown, object, "", "it is unknown whether the API server of %s is ready%s", a.Master, because(a.Why))
		case a.Live == Yes:
			j.add(LevelDegraded, CodeAPIServerNotReady, object, j.hint.process(a.Master, "kube-apiserver"),
				"the API server of %s is alive but not ready%s", a.Master, because(a.Why))
		default:
			j.add(LevelDegraded, CodeAPIServerNotReady, object, j.hint.process(a.Master, "kube-apiserver"),
				"the API server of %s does not serve%s", a.Master, because(a.Why))
		}
	}
}

// frontDoor checks the one address that all clients use, if there is one. Otherwise the cluster
// serves as long as one balancer does.
func (j *judge) frontDoor() {
	if f := j.r.FrontDoor; f != nil {
		switch {
		case f.Serving == Yes:
		case f.Serving == No && f.Latency > 0 && j.oneReady():
			// It forwards connections, and will notice that the API server is not ready.
			j.add(LevelDegraded, CodeFrontDoorSick, "front door", "",
				"the control-plane endpoint %s leads to an API server that is not ready%s, although another one is", f.Address, because(f.Why))
		case f.Serving == No:
			hint := j.hint.frontDoor()
			if j.noAPIServer() {
				hint = "" // it has no API server, which is a reason itself
			}
			j.add(LevelDown, CodeFrontDoor, "front door", hint,
				"nothing is served at the control-plane endpoint %s%s", f.Address, because(f.Why))
		default:
			j.add(LevelDegraded, CodeFrontDoorUnknown, "front door", "", "it is unknown whether the control-plane endpoint %s serves%s", f.Address, because(f.Why))
		}
	}
	if !j.noBalancer() {
		return
	}
	var whys []string
	for _, b := range j.r.Balancers {
		whys = append(whys, b.Name+": "+cmp.Or(b.Why, "not serving"))
	}
	hint := j.hint.anyProcess("hactl-lb")
	if j.noAPIServer() {
		hint = "" // they have no API server, which is a reason itself
	}
	if j.r.FrontDoor != nil {
		if j.noAPIServer() {
			return
		}
		j.add(LevelDegraded, CodeBalancerNotServing, "balancers", hint, "no master's balancer serves: %s", strings.Join(whys, "; "))
		return
	}
	j.add(LevelDown, CodeFrontDoor, "front door", hint,
		"no balancer serves: %s", cmp.Or(strings.Join(whys, "; "), "there is none"))
}

func (j *judge) oneReady() bool {
	return slices.ContainsFunc(j.r.APIServers, func(a APIServer) bool { return a.Ready == Yes })
}

func (j *judge) noBalancer() bool {
	return !slices.ContainsFunc(j.r.Balancers, func(b Balancer) bool { return b.Serving != No })
}

func (j *judge) noAPIServer() bool {
	return !slices.ContainsFunc(j.r.APIServers, func(a APIServer) bool { return a.Ready != No })
}

func (j *judge) balancers() {
	for _, b := range j.r.Balancers {
		object := b.Name + "/hactl-lb"
		switch {
		case b.Serving == Yes, j.lost[b.Name]:
		case b.Serving == No && j.noBalancer(): // reported once for all of them
		case b.Serving == No:
			j.add(LevelDegraded, CodeBalancerNotServing, object, j.hint.process(b.Name, "hactl-lb"),
				"the balancer of %s serves nothing%s", b.Name, because(b.Why))
		default:
			j.add(LevelDegraded, CodeBalancerUnknown, object, "", "it is unknown whether the balancer of %s serves%s", b.Name, because(b.Why))
		}
		for _, k := range b.Backends {
			switch {
			case k.State == BackendReady, k.State == BackendRemoved:
			case k.State == BackendDrained && j.quarantined(k.Name):
				j.add(Warning, CodeBackendDrained, object, "", "%s is drained in the balancer of %s until its quarantine ends", k.Name, b.Name)
			case k.State == BackendDrained:
				j.add(Warning, CodeBackendDrained, object, j.hint.hactl(b.Name, "lb undrain "+k.Name),
					"%s is drained in the balancer of %s: it gets no new connections", k.Name, b.Name)
			case j.apiServerReady(k):
				j.add(LevelDegraded, CodeBalancerBackend, object, j.hint.hactl(b.Name, "lb status"),
					"the balancer of %s does not use the API server of %s (%s), which is ready%s", b.Name, k.Name, k.State, because(k.Why))
			}
		}
	}
}

func (j *judge) quarantined(name string) bool {
	return slices.ContainsFunc(j.r.Masters, func(m Master) bool { return m.Name == name && m.Watchdog != nil && m.Watchdog.Marked != "" })
}

// apiServerReady reports whether we saw the backend ready ourselves.
func (j *judge) apiServerReady(k Backend) bool {
	return slices.ContainsFunc(j.r.APIServers, func(a APIServer) bool {
		same := a.Master == k.Name || a.Address == k.Address
		return same && a.Ready == Yes
	})
}

func (j *judge) singletons() {
	for _, s := range j.r.Singletons {
		if s.Extra {
			j.extra(&s)
			continue
		}
		j.tooSlow(&s)
		switch {
		case s.Known != Linearizable:
			was := ""
			if s.Known == Stale && s.Holder != "" {
				was = "; last known: " + s.Holder
			}
			j.add(LevelDegraded, CodeSingletonUnknown, s.Name, "", "it is unknown who holds %s: etcd cannot be read reliably%s", s.Name, was)
		case s.Paused:
			j.add(Warning, CodeSingletonPaused, s.Name, j.hint.anywhere("singleton resume "+s.Name), "%s is paused", s.Name)
		case s.Holder == "":
			j.add(LevelDegraded, CodeSingletonNoHolder, s.Name, j.hint.anyProcess("podmaster@"+s.Name), "%s runs on no master%s", s.Name, missed(s.Name))
		case j.failsOn(&s) != "":
			j.add(LevelDegraded, CodeSingletonNoHolder, s.Name, j.hint.process(j.failsOn(&s), "podmaster@"+s.Name),
				"%s exits at every start on %s%s", s.Name, j.failsOn(&s), missed(s.Name))
		case j.silence(&s) > 2*s.TTL.Duration()+SilentSlack:
			j.add(LevelDegraded, CodeSingletonSilent, s.Name, j.hint.process(s.Holder, "podmaster@"+s.Name),
				"%s on %s was last renewed %s ago, and no other master took over", s.Name, s.Holder, age(j.silence(&s)))
		case j.outside(s.Holder):
			j.add(LevelDegraded, CodeSingletonOutside, s.Name, j.hint.anywhere("singleton move "+s.Name),
				"%s runs on %s, which is not a member of the cluster", s.Name, s.Holder)
		case s.Waiting != nil && !slices.ContainsFunc(s.Waiting, func(w string) bool { return !j.outside(w) }) && len(j.r.Masters) > 1:
			j.add(LevelDegraded, CodeSingletonNoStandby, s.Name, j.hint.anyProcess("podmaster@"+s.Name),
				"%s runs on %s, and no other master could take over", s.Name, s.Holder)
		}
	}
}

// extra checks a singleton that the configuration does not name. Nothing needs it, so it only
// matters if it has a candidate.
func (j *judge) extra(s *Singleton) {
	if s.Known != Linearizable || s.Paused || len(s.Waiting) == 0 {
		return
	}
	switch {
	case s.Holder == "":
		j.add(Warning, CodeSingletonNoHolder, s.Name, "", "nobody holds %s, although %s is a candidate", s.Name, s.Waiting[0])
	case j.silence(s) > 2*s.TTL.Duration()+SilentSlack:
		j.add(Warning, CodeSingletonSilent, s.Name, "",
			"%s on %s was last renewed %s ago, and no other master took over", s.Name, s.Holder, age(j.silence(s)))
	}
}

// silence returns how long ago the holder last renewed its term, corrected by its clock's
// difference if that is known.
func (j *judge) silence(s *Singleton) time.Duration {
	if s.Renewed.IsZero() || s.TTL <= 0 {
		return 0
	}
	now := j.r.Time
	for _, m := range j.r.Masters {
		if m.Name == s.Holder {
			now = now.Add(m.Agent.Skew.Duration())
		}
	}
	return now.Sub(s.Renewed)
}
