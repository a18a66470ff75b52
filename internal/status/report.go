package status

import (
	"time"

	"github.com/hactl/hactl/internal/watchdog"
)

// The values of Report.APIVersion and Report.Kind.
const (
	APIVersion = "hactl/v1alpha1"
	Kind       = "Status"
)

// Verdict is the state of a cluster in one word.
type Verdict string

// The verdicts, from good to bad.
const (
	Healthy  Verdict = "healthy"  // everything that should be there works
	Degraded Verdict = "degraded" // it works, but some redundancy is lost or unknown
	Down     Verdict = "down"     // it does not serve
)

// Answer is the answer to a yes-or-no question, which may be unknown.
type Answer string

// The answers. The zero value counts as Unclear.
const (
	Yes     Answer = "yes"
	No      Answer = "no"
	Unclear Answer = "unknown" // could not be asked; the report's Unknown says why
)

// Report is everything known about a cluster at one moment, as seen from the machine that asked.
// Judge sets Verdict, Answered and Reasons from the rest.
type Report struct {
	APIVersion string    `json:"apiVersion"` // hactl/v1alpha1
	Kind       string    `json:"kind"`       // Status
	Cluster    string    `json:"cluster"`    // the cluster's name
	Time       time.Time `json:"time"`       // when the questions were sent, by this machine's clock
	Verdict    Verdict   `json:"verdict"`
	// Answered is false if no part of the cluster answered.
	Answered bool     `json:"answered"`
	Reasons  []Reason `json:"reasons"` // why it is not healthy, the worst first; includes warnings
	// Unknown is what could not be determined.
	Unknown    []Unknown   `json:"unknown"`
	FrontDoor  *FrontDoor  `json:"frontDoor,omitempty"` // nil: each master's own balancer is the control-plane endpoint
	VIP        *VIP        `json:"vip,omitempty"`       // nil: the configuration has no frontDoor.vip
	Masters    []Master    `json:"masters"`
	Etcd       Etcd        `json:"etcd"`
	APIServers []APIServer `json:"apiServers"`
	Singletons []Singleton `json:"singletons"`
	Balancers  []Balancer  `json:"balancers"`
	// Backups is nil if none are configured, or nobody answered.
	Backups *Backups `json:"backups,omitempty"`
	// Volumes is nil if addons.storage does not protect them, or no agent answered.
	Volumes *Volumes `json:"volumes,omitempty"`
	// Addons are those that are not disabled.
	Addons []Addon `json:"addons,omitempty"`
	// Failover is nil if nodeFailover is off, the cluster has no nodes, or no agent answered.
	Failover *Failover `json:"nodeFailover,omitempty"`
	// Workloads are only looked for by hactl status and a restore. JSON has them as reasons.
	Workloads Workloads `json:"-"`
	// Maintenance lists the machines that are in maintenance.
	Maintenance []Maintenance `json:"maintenance,omitempty"`
	// Dev is true for a `hactl dev` cluster, and DevDir is its directory unless that is the default
	// one. They only change the hints.
	Dev    bool   `json:"dev,omitempty"`
	DevDir string `json:"devDir,omitempty"`
}

// Level is how serious a reason is.
type Level string

// The levels, from light to serious.
const (
	Warning       Level = "warning"  // needs attention soon, but does not change the health
	LevelDegraded Level = "degraded" // the cluster is at least degraded
	LevelDown     Level = "down"     // the cluster is down
)

// Reason is one cause of the verdict.
type Reason struct {
	Level  Level  `json:"level"`
	Code   string `json:"code"`   // one of the Code constants; stable
	Object string `json:"object"` // the subject: "etcd", "m2", "m2/kube-apiserver", "kube-scheduler", …
	Text   string `json:"text"`   // a sentence for people
	// Hint is the next command to type; empty if there is none.
	Hint string `json:"hint,omitempty"`
	Kind string `json:"kind,omitempty"` // tells a worker's reasons of one code apart; read it with older.KindOf
}

// The values of Reason.Kind.
const (
	KindTimeout       = "timeout"
	KindNoCertificate = "no-certificate"
)

// Unknown is something that could not be determined, with the reason.
type Unknown struct {
	Object string `json:"object"` // as in Reason
	What   string `json:"what"`   // "processes", "certificates", …
	Why    string `json:"why"`
}

// FrontDoor is the one address that clients use, if there is one.
type FrontDoor struct {
	Address string  `json:"address"` // host:port
	Serving Answer  `json:"serving"` // an API server answered /readyz with 200 through it
	Why     string  `json:"why,omitempty"`
	Latency Seconds `json:"latencySeconds,omitempty"` // of that request
}

// Seconds is a duration in a report; JSON has it as a number.
type Seconds float64

// In converts a duration.
func In(d time.Duration) Seconds { return Seconds(d.Seconds()) }

// Duration converts back.
func (s Seconds) Duration() time.Duration { return time.Duration(float64(s) * float64(time.Second)) }

// Master is one machine of the control plane.
type Master struct {
	Name    string `json:"name"`
	Address string `json:"address"`
	// Root is its --root if it is a master of `hactl dev`, and Paused are those of its processes
	// that are frozen (`hactl dev pause`). They only change the hints.
	Root   string   `json:"root,omitempty"`
	Paused []string `json:"paused,omitempty"`
	// Spare is true if the configuration names it as a spare: that many masters need no etcd
	// member.
	Spare bool  `json:"spare,omitempty"`
	Agent Agent `json:"agent"`
	// ProcessesFrom says who reported Processes: "agent", "supervisor" if the agent did not
	// answer, or empty if nobody did.
	ProcessesFrom string        `json:"processesFrom,omitempty"`
	Processes     []Process     `json:"processes"`
	Certificates  []Certificate `json:"certificates"`
	Peers         []Peer        `json:"peers"` // the masters as this one's agent sees them by gossip
	// Blocked are ports of other masters that this one's agent cannot reach.
	Blocked  []Blocked `json:"blocked,omitempty"`
	Watchdog *Watchdog `json:"watchdog,omitempty"`
	// Rendezvous says whether machines can join through this master; nil: unknown.
	Rendezvous *Rendezvous `json:"rendezvous,omitempty"`
	// OwnEtcd is what this master's disk and agent say about its etcd member; nil: unknown.
	OwnEtcd *OwnEtcd `json:"ownEtcd,omitempty"`
	// Cache is what its API server serves; nil: unknown.
	Cache *Cache `json:"apiServerCache,omitempty"`
	// Outside says why this machine is not a member of the cluster, according to its agent, so
	// that its units are stopped. Empty: it is a member, or the agent does not know.
	Outside string `json:"outside,omitempty"`
	// Restore is only known on that master itself; nil: none is unfinished.
	Restore *Restore `json:"restore,omitempty"`
}

// Rendezvous is the state of the port through which new machines join. It is open while there is
// a valid token.
type Rendezvous struct {
	Open bool   `json:"open"`
	Why  string `json:"why,omitempty"` // if it is not open
}

// OwnEtcd is what a master knows about its etcd member, whether or not that runs.
type OwnEtcd struct {
	Data string `json:"data"`          // DataIntact, DataLost, "damaged", "none", "removed"
	Why  string `json:"why,omitempty"` // if they are not whole
	// Sync is about how long its disk takes to sync a write; zero: unknown.
	Sync Seconds `json:"syncSeconds,omitempty"`
	// FullIn is the time in which its database will be full if it keeps growing as it does; zero: it
	// does not grow steadily, or that is unknown.
	FullIn Seconds `json:"fullInSeconds,omitempty"`
	// AloneSince is since when the member has had no leader; zero: it has one, or it is unknown.
	AloneSince time.Time `json:"aloneSince,omitzero"`
	// Rejoins says why the master's agent is replacing the member; empty: it is not.
	Rejoins string `json:"rejoins,omitempty"`
	// Overtaken is the newer generation of the cluster that this member missed, if the user has to
	// bring the member back by hand; empty otherwise.
	Overtaken string `json:"overtaken,omitempty"`
	// Diverged says which masters lack writes that this member has acknowledged; empty: none.
	Diverged string `json:"diverged,omitempty"`
	// Rewound says that the master has given up a history, and the revision has not been bumped since.
	Rewound bool `json:"rewound,omitempty"`
	// Next is the command for that user; empty: an older agent, which does not report it.
	Next string `json:"next,omitempty"`
	// Spare is set on a machine that has no member because all member slots are taken.
	Spare *Spare `json:"spare,omitempty"`
}

// Values of OwnEtcd.Data.
const (
	DataIntact = "whole" // nothing is known to be missing
	DataLost   = "lost"  // all or some are lost
)

// Agent is what is known about a master's agent.
type Agent struct {
	Reachable bool   `json:"reachable"`
	Error     string `json:"error,omitempty"` // why it is not reachable
	Version   string `json:"version,omitempty"`
	// Skew is the agent's clock minus this machine's, reduced by what half a round trip can
	// explain.
	Skew    Seconds `json:"skewSeconds,omitempty"`
	Latency Seconds `json:"latencySeconds,omitempty"`
}

// Process is one supervised process. Its fields are those of units.State, so that one can be
// converted to the other.
type Process struct {
	Name     string    `json:"name"`
	Active   string    `json:"active"` // active, activating, deactivating, inactive, failed
	Status   string    `json:"status"` // reported by itself
	MainPID  int       `json:"mainPID"`
	Since    time.Time `json:"since"`    // when Active last changed
	Restarts int       `json:"restarts"` // since its supervisor started
	LastExit string    `json:"lastExit"` // why the previous process ended or did not start
}

// Certificate is one certificate file of a master.
type Certificate struct {
	File      string    `json:"file"`              // relative to the directory of certificates, or the path of a kubeconfig
	Subject   string    `json:"subject,omitempty"` // its common name
	NotBefore time.Time `json:"notBefore,omitzero"`
	NotAfter  time.Time `json:"notAfter,omitzero"`
	DaysLeft  int       `json:"daysLeft"`        // whole days, negative when expired; Judge sets it
	Error     string    `json:"error,omitempty"` // why it could not be read
}

// Peer is a master as another one sees it by gossip.
type Peer struct {
	Name    string `json:"name"`
	Address string `json:"address"`
	State   string `json:"state"` // alive, suspect (counts as alive), dead, left
}

// Blocked is a port from which no answer comes at all, probably because of a firewall. A port on
// which nobody listens is not blocked.
type Blocked struct {
	Master  string `json:"master"`  // the master with the port
	Address string `json:"address"` // IP:PORT, of TCP
	Why     string `json:"why"`
}

// Watchdog is the state of a master's watchdog.
type Watchdog struct {
	Paused  bool          `json:"paused"`
	Targets []WatchTarget `json:"targets"`
	// Marked says why this host is quarantined; empty: it is not.
	Marked string `json:"marked,omitempty"`
	// Notices are problems that it cannot solve, but people must know.
	Notices []WatchNotice `json:"notices,omitempty"`
}

// WatchNotice is a problem of a host that needs a person.
type WatchNotice struct {
	Name  string    `json:"name"` // "disk:/var/lib/hactl/etcd", "clock", …
	Code  string    `json:"code"` // the reason's code in the report
	Text  string    `json:"text"`
	Since time.Time `json:"since"`
	NoticeFacts
}

// NoticeFacts are what programs need of a notice's text.
type NoticeFacts struct {
	Object  string `json:"object,omitempty"`  // the first node, APIService or NAMESPACE/SERVICE that the text names
	Refused bool   `json:"refused,omitempty"` // that Service refuses connections, so the way there works
	FreeMiB int    `json:"freeMiB,omitempty"` // of a disk
	SizeMiB int    `json:"sizeMiB,omitempty"`
}

// WatchTarget is one process that a watchdog monitors.
type WatchTarget struct {
	Name  string `json:"name"`
	State string `json:"state"` // according to the watchdog: ok, failing, held, …
	// Held means that the watchdog wants to restart it but may not: the budget is used up, another
	// master is restarting something, or the quorum is at risk.
	Held   bool   `json:"held"`
	Reason string `json:"reason,omitempty"` // for the last decision
	Paused bool   `json:"paused,omitempty"` // only this one, not the whole watchdog
	// Cause and Detail say why it is Held.
	Cause  watchdog.Reason `json:"cause,omitempty"`
	Detail string          `json:"detail,omitempty"`
}

// Node is what a master's agent reports: the answer to GET /v1/node.
type Node struct {
	Name         string        `json:"name"`
	Address      string        `json:"address"`
	Version      string        `json:"version"`
	Time         time.Time     `json:"time"` // the agent's clock, read as late as possible
	Processes    []Process     `json:"processes"`
	Balancer     *LocalLB      `json:"balancer,omitempty"`
	Certificates []Certificate `json:"certificates"`
	Peers        []Peer        `json:"peers"`
	Blocked      []Blocked     `json:"blocked,omitempty"` // see Master
	Watchdog     *Watchdog     `json:"watchdog,omitempty"`
	Rendezvous   *Rendezvous   `json:"rendezvous,omitempty"`
	Outside      string        `json:"outside,omitempty"` // see Master
	Volumes      *Volumes      `json:"volumes,omitempty"`
	OwnEtcd      *OwnEtcd      `json:"ownEtcd,omitempty"`
	Cache        *Cache        `json:"apiServerCache,omitempty"` // see Master
	Failover     *Failover     `json:"nodeFailover,omitempty"`   // see Report
	// Errors says why sections are missing, by section ("processes", "balancer", "certificates",
	// "gossip", "watchdog").
	Errors map[string]string `json:"errors,omitempty"`
}

// LocalLB is what a balancer reports about itself.
type LocalLB struct {
	Backends    []Backend `json:"backends"`
	Connections int       `json:"connections"` // open now
}
