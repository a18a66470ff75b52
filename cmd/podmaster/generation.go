package main

import (
	"context"
	"errors"
	"time"

	"github.com/hactl/hactl/internal/base/beat"
	"github.com/hactl/hactl/internal/base/jsonfile"
	"github.com/hactl/hactl/internal/base/sleep"
	"github.com/hactl/hactl/internal/mesh/clusterid"
)

const (
	// generationEvery is how often to read which cluster this machine is in.
	generationEvery = time.Second
	// followAfter is how long only another cluster must have answered before a podmaster without
	// --etcd-member campaigns there.
	followAfter = 10 * time.Second
)

// errNewGeneration ends podmaster, so that its work starts again without what it knew of the old data.
var errNewGeneration = errors.New("this machine is now in another generation of the etcd cluster; start podmaster again")

// pinOf keeps podmaster in the cluster with this ID or, if it is empty, in the first that answers.
func pinOf(cluster string) *clusterid.Pin {
	if cluster == "" {
		return new(clusterid.First(followAfter))
	}
	return &clusterid.Pin{ID: func() string { return cluster }}
}

// clusterIn returns the cluster ID in hactl's record of this machine's member, or "".
func clusterIn(file string) string {
	record, _ := jsonfile.Read[memberRecord](file) // empty after an error
	return record.ClusterID
}

// watchGeneration ends the run once the record names another cluster than the given one.
func watchGeneration(ctx context.Context, file, cluster string, end context.CancelCauseFunc) {
	for cluster != "" && sleep.For(ctx, beat.Pause(generationEvery)) {
		if now := clusterIn(file); now != "" && now != cluster {
			end(errNewGeneration)
			return
		}
	}
}
