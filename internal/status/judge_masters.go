package status

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/watchdog"
)

func (j *judge) masters() {
	for i := range j.r.Masters {
		m := &j.r.Masters[i]
		if m.Outside != "" {
			continue // nothing should be running there
		}
		j.agent(m)
		if standsBy(m) == nil { // a spare's components are not running yet
			j.processes(m)
		}
		j.certificates(m)
		j.gossip(m)
		j.watchdog(m)
	}
	j.blocked()
	j.differ(CodeAgentVersions, "masters", "masters run different versions of hactl", agentVersions(j.r))
}

func (j *judge) agent(m *Master) {
	switch {
	case m.Agent.Reachable:
	case j.lost[m.Name], !j.r.Answered:
		return
	default:
		j.add(LevelDegraded, CodeAgentUnreachable, m.Name+"/hactl-agent", j.hint.process(m.Name, "hactl-agent"),
			"the agent of %s cannot be reached%s", m.Name, because(m.Agent.Error))
		return
	}
	if skew := m.Agent.Skew.Duration(); skew.Abs() > SkewLimit {
		side := "ahead of"
		if skew < 0 {
			side = "behind"
		}
		j.add(Warning, CodeClockSkew, m.Name, j.hint.on(m.Name, "timedatectl timesync-status"),
			"the clock of %s is %v %s this machine's", m.Name, skew.Abs().Round(10*time.Millisecond), side)
	}
}

func (j *judge) processes(m *Master) {
	for _, p := range m.Processes {
		object, name := m.Name+"/"+p.Name, strings.TrimPrefix(p.Name, "podmaster@")
		hint := j.hint.process(m.Name, p.Name)
		if p.Name == "hactl-etcd" && j.dataLost(m.Name) {
			hint = "" // its log says the same as that reason
		}
		switch {
		case p.Active != "active":
			j.add(LevelDegraded, CodeProcessNotActive, object, hint, "%s of %s %s%s", name, m.Name, inactive(&p), because(p.LastExit))
		case p.Restarts >= FlapRestarts && j.r.Time.Sub(p.Since) < FlapWindow:
			if strings.Contains(p.LastExit, "killed") && !j.r.Dev {
				hint += "; who killed it, " + j.hint.on(m.Name, "journalctl -k -n 50")
			}
			j.add(Warning, CodeProcessFlapping, object, hint,
				"%s of %s was restarted %d times, last %s ago%s", name, m.Name, p.Restarts, age(j.r.Time.Sub(p.Since)), because(p.LastExit))
		}
	}
}

// inactive describes a process that is not active.
func inactive(p *Process) string {
	switch {
	case p.Active == "activating" && p.Restarts >= FlapRestarts:
		return "exits at every start"
	case p.Active == "activating":
		return "is starting"
	case p.Active == "deactivating":
		return "is stopping"
	case p.Active == "inactive":
		return "is stopped"
	case p.Active == "failed":
		return "has failed"
	default:
		return "is " + cmp.Or(p.Active, "in an unknown state")
	}
}

// caNames has the argument of hactl cert rotate-ca for each CA's file.
var caNames = map[string]string{"ca.crt": "kubernetes", "etcd/ca.crt": "etcd", "front-proxy-ca.crt": "front-proxy"}

// certificates adds one reason for each kind of problem, not for each file.
func (j *judge) certificates(m *Master) {
	var broken, expired, critical, soon []*Certificate
	for i := range m.Certificates {
		c := &m.Certificates[i]
		left := c.NotAfter.Sub(j.r.Time)
		if c.Error == "" {
			c.DaysLeft = int(math.Floor(left.Hours() / 24))
		}
		switch {
		case c.Error != "":
			broken = append(broken, c)
		case left <= 0 || j.r.Time.Before(c.NotBefore):
			expired = append(expired, c)
		case left <= CertificateCritical:
			critical = append(critical, c)
		case left <= CertificateWarn:
			soon = append(soon, c)
		}
	}
	object, renew := m.Name+"/certificates", j.hint.hactl(m.Name, "cert renew")
	if m.Watchdog != nil && slices.ContainsFunc(m.Watchdog.Notices, func(n WatchNotice) bool { return n.Code == CodeCertificateOverdue }) {
		renew = "" // it would fail for the reason that the notice has
	}
	if len(broken) > 0 {
		j.add(LevelDegraded, CodeCertificateBroken, object, j.hint.hactl(m.Name, "cert ls"),
			"%s of %s cannot be read: %s", files(broken), m.Name, broken[0].Error)
	}
	if len(expired) > 0 {
		hint := renew
		if slices.ContainsFunc(expired, func(c *Certificate) bool { return caNames[c.File] != "" && !c.NotAfter.After(j.r.Time) }) {
			hint = j.hint.hactl(m.Name, "cert renew-ca")
		}
		j.add(LevelDegraded, CodeCertificateExpired, object, hint,
			"%s of %s expired, or is not valid yet", files(expired), m.Name)
	}
	for _, g := range []struct {
		level Level
		list  []*Certificate
	}{{LevelDegraded, critical}, {Warning, soon}} {
		if len(g.list) > 0 {
			first := slices.MinFunc(g.list, func(a, b *Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
			hint := renew
			if i := slices.IndexFunc(g.list, func(c *Certificate) bool { return caNames[c.File] != "" && c.NotAfter.Equal(first.NotAfter) }); i >= 0 {
				g.list[0], g.list[i] = g.list[i], g.list[0] // it is the cause: no certificate outlasts its CA
				hint = j.hint.hactl(m.Name, "cert rotate-ca "+caNames[g.list[0].File])
			}
			j.add(g.level, CodeCertificateExpiring, object, hint,
				"%s of %s expires in %d days", files(g.list), m.Name, first.DaysLeft)
		}
	}
}

func files(list []*Certificate) string {
	if n := len(list) - 1; n > 0 {
		return fmt.Sprintf("%s (and %d more)", list[0].File, n)
	}
	return list[0].File
}

// gossip compares which masters this one's agent sees with those that answer us.
func (j *judge) gossip(m *Master) {
	if !m.Agent.Reachable || m.Peers == nil {
		return
	}
	for _, other := range j.r.Masters {
		if other.Name == m.Name || !other.Agent.Reachable || other.Outside != "" {
			continue
		}
		at := slices.IndexFunc(m.Peers, func(p Peer) bool { return p.Name == other.Name })
		state := "missing"
		if at >= 0 {
			state = m.Peers[at].State
		}
		if state != "alive" && state != "suspect" { // a suspect still counts as alive
			j.add(LevelDegraded, CodeGossipLost, m.Name+"/hactl-agent", "",
				"%s does not see %s by gossip (%s), though both agents respond", m.Name, other.Name, state)
		}
	}
}

// keyChanges are the hactl commands that finish a key rotation, by its name.
var keyChanges = map[string]string{
	"secrets": "secrets rotate --yes", "service-accounts": "cert rotate-sa --yes",
	"etcd": "cert rotate-ca etcd --yes", "front-proxy": "cert rotate-ca front-proxy --yes",
	"kubernetes": "cert rotate-ca kubernetes --yes", "gossip": "cert rotate-all --yes",
}

// blocked reports the ports that masters cannot reach, combined for each machine. It omits
// machines that do not respond at all.
func (j *judge) blocked() {
	for _, closed := range j.r.Masters {
		if j.lost[closed.Name] || closed.Outside != "" {
			continue
		}
		var from, ports []string
		why := ""
		for _, m := range j.r.Masters {
			for _, b := range m.Blocked {
				if b.Master != closed.Name {
					continue
				}
				why = b.Why
				from, ports = append(from, m.Name), append(ports, b.Address+"/tcp")
			}
		}
		if len(ports) == 0 {
			continue
		}
		slices.Sort(ports)
		j.add(LevelDegraded, CodePortBlocked, closed.Name, "to print the rules that open its ports, "+j.hint.hactl(closed.Name, "preflight --firewall"),
			"%s cannot reach %s (%s): a firewall on %s?",
			strings.Join(slices.Compact(from), " and "), strings.Join(slices.Compact(ports), ", "), why, closed.Name)
	}
}

func (j *judge) watchdog(m *Master) {
	if m.Watchdog == nil {
		return
	}
	if m.Watchdog.Paused {
		j.add(Warning, CodeWatchdogPaused, m.Name+"/watchdog", j.hint.hactl(m.Name, "watchdog resume"), "the watchdog of %s is paused", m.Name)
	}
	if m.Watchdog.Marked != "" {
		j.add(LevelDegraded, CodeMasterMarked, m.Name, j.hint.anywhere("events --unit host"),
			"%s is quarantined: it cannot be repaired automatically, so balancers drain it and singletons leave it: %s", m.Name, m.Watchdog.Marked)
	}
	for _, n := range m.Watchdog.Notices {
		hint := j.hint.on(m.Name, "df -h")
		switch n.Code {
		case CodeDiskLow:
			if j.r.Dev && j.has(n.Code) {
				continue // the masters of hactl dev share this machine's disk
			}
		case CodeClockSkew:
			hint = j.hint.on(m.Name, "timedatectl timesync-status")
		case CodeAgentPartFailing:
			hint = j.hint.process(m.Name, "hactl-agent")
		case CodeTelemetry:
			hint = "kubectl -n hactl-" + n.Name + " get pods -o wide"
			if n.Name == config.AddonMetrics {
				hint = j.hint.process(m.Name, "hactl-agent")
			}
		case CodeLegacySecurity:
			if !j.has(n.Code) {
				j.add(Warning, n.Code, n.Name,
					"once every master runs this release, write strict (or legacy) in cluster.yaml; docs/security.md says what changes", "%s", n.Text)
			}
			continue
		case CodeCertificateOverdue:
			hint = "once that is fixed, " + j.hint.hactl(m.Name, "cert renew --due")
		case CodeAdmissionBlocked, CodeServingCertificates, CodePodsHeld:
			j.task(m.Name, n)
			continue
		case CodeServicesUnreachable, CodeAPIServiceDown, CodePodAccess:
			j.services(m.Name, n)
			continue
		case CodeKeyChange:
			j.add(Warning, n.Code, n.Name, j.hint.anywhere(keyChanges[n.Name]), "%s", n.Text)
			continue
		case CodeUpgrade: // the same for all masters
			j.add(Warning, n.Code, n.Name, j.hint.anywhere("upgrade status"), "%s", n.Text)
			continue
		case CodeUpgradeNotFinal:
			if !j.has(n.Code) {
				j.add(Warning, n.Code, n.Name, j.hint.anywhere("upgrade finalize"), "%s", n.Text)
			}
			continue
		case CodeEtcdGrowing, CodeEtcdUsage: // the same for all members
			j.add(Warning, n.Code, "etcd", j.hint.anywhere("etcd usage"), "%s", n.Text)
			continue
		}
		j.add(Warning, n.Code, m.Name+"/"+n.Name, hint, "on %s: %s", m.Name, n.Text)
	}
	for _, t := range m.Watchdog.Targets {
		if t.Paused {
			j.add(Warning, CodeWatchdogPaused, m.Name+"/"+t.Name, j.hint.hactl(m.Name, "watchdog resume --unit "+t.Name),
				"the watchdog of %s is paused for %s", m.Name, t.Name)
		}
		if t.Held {
			text, why := "hactl would restart %s of %s, but may not%s", strings.TrimSuffix(string(t.Cause)+", "+t.Detail, ", ")
			if t.Cause == watchdog.BudgetUsed {
				text, why = "hactl has stopped restarting %s of %s, as that did not help, and tries again later%s", t.Detail
			}
			j.add(LevelDegraded, CodeWatchdogHeld, m.Name+"/"+t.Name, j.hint.process(m.Name, t.Name), text, t.Name, m.Name, because(why))
		}
	}
}
