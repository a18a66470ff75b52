// Package lease causes faults in real podmasters with a real etcd, and checks that two terms never
// run at the same time. Three podmasters compete for one lock. The work is this test binary, which
// writes (token, holder, boot time) every 5 ms to its own log and, through the gate, to a sink.
//
// Every podmaster and guard records its requests to the lock and the answers. After each fault,
// porcupine checks that history, too.
//
//	go test -tags faults ./test/faults/lease         each fault once
//	HACTL_FAULT_REPEATS=50 go test -timeout 3h …     each fault 50 times, at random moments
//	HACTL_FAULT_QUICK=1 go test …                    in quick terms, as hactl sets them
//	go test -run 'TestFaults/freeze_podmaster' …     one fault
//
// With -tags faults,upgrade, podmasters of the first release and of today share a lock.
//
// With -tags lab, faults happen on booted systemd hosts (test/hosts; root): units, systemd's
// watchdog, frozen hosts, power cuts, network cuts in one or both directions, slow and full disks,
// and clocks that jump or differ by days. HACTL_FAULT_TABLE names a file that gets a row of
// results for each fault.
package lease
