// Package workload says what the cluster's workloads wait for, and whether waiting helps.
//
// A View is one look at the cluster. stranded.go finds the workloads that wait for a lost node or a missing volume,
// and unready.go explains why a Deployment, DaemonSet or StatefulSet lacks pods. Only commands look, so a cluster at
// rest pays nothing, and the API server filters the pods. The package changes nothing.
package workload
