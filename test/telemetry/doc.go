// Package telemetry tests the add-ons logging and monitoring against upstream's programs, without a
// cluster: the collector runs with the add-on's configuration, and ships to VictoriaLogs and to
// OpenSearch on the loopback address. test/whole runs the add-ons on nodes.
//
//	go test -tags lab ./test/telemetry
//
// OpenSearch comes from conda-forge, which needs micromamba. With -tags lab,matrix, further tests compare
// the lab's builds with upstream's.
package telemetry
