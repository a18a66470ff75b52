// Package restart owns the question "may this component go down now?". It has one rule and one lock.
//
// The rule is [May], a pure function of what a master sees ([View]), what is to go down ([Part]) and
// why ([Urgency]). The [Lock], in etcd, keeps two masters from acting on a yes at the same time.
//
//	watchdog, reboot    Permits       Probes.May, then Try, then the cluster's budget of restarts
//	key rotation        TryFor        then Probes.May
//	bootstrap, upgrade  Await         waits for the lock, then for May; lets others pass during a long no
//	upgrade, drill      May           on a status report, before they begin
//	maintenance         Needed        under the lock; until its end, May counts that master as down
//
// Defragmentation and a spare's takeover hold the lock, too. Changes of membership are permanent, and
// have rules of their own in etcdcluster. design/decisions has the table of answers, and the reasons.
//
// The package restarts nothing itself.
package restart
