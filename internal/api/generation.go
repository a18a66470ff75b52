package api

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
	"github.com/hactl/hactl/internal/etcdcluster/etcdconf"
	"github.com/hactl/hactl/internal/etcdcluster/etcddata"
	"github.com/hactl/hactl/internal/pki"
)

// PathGeneration returns which generation of the cluster a master is in, even while its etcd does
// not answer, and which masters its configuration names.
const PathGeneration = "/v1/generation"

// generationTimeout is how long another master may take to answer: a member waits for it before
// it starts.
const generationTimeout = time.Second

// Generations asks the agents of all masters except self at the same time, and returns the
// answers that come in time, sorted by master. It uses the certificate for etcd clients in l: an
// etcd member may read no other.
func Generations(ctx context.Context, c *config.Cluster, l layout.Layout, self string) []etcddata.ReportedGeneration {
	ctx, cancel := context.WithTimeout(ctx, generationTimeout)
	defer cancel()
	answers := askAll(c.OtherMasters(self), func(m config.Master) (g etcddata.ReportedGeneration, err error) {
		err = askAsMember(ctx, c, l, m, PathGeneration, &g)
		g.By = m.Name
		return g, err
	})
	return slices.SortedFunc(maps.Values(answers), func(a, b etcddata.ReportedGeneration) int { return cmp.Compare(a.By, b.By) })
}

// askAsMember is askMaster with the certificate for etcd clients.
func askAsMember(ctx context.Context, c *config.Cluster, l layout.Layout, m config.Master, path string, into any) error {
	files := etcdconf.ClientFiles(l)
	conf, err := clientTLS(pki.Files{Cert: files.Cert, Key: files.Key, CA: files.CA, ServerName: m.Name})
	if err != nil {
		return err
	}
	client, err := NewClient(ClientConfig{Address: c.AgentAddress(m), TLS: conf})
	if err != nil {
		return err
	}
	defer client.Close()
	return client.get(ctx, path, into)
}
