package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/api"
	"github.com/hactl/hactl/internal/backup/job"
	"github.com/hactl/hactl/internal/config"
)

func backupCopyCommand(e *env, flags []cli.Flag) *cli.Command {
	return &cli.Command{
		Name: "copy", Usage: "fetch the newest backups from the other masters, if no share or bucket has them",
		Description: "The agents do this after each backup, so that every master keeps the newest ones.",
		Flags:       append(flags, jsonFlag("table"), &cli.StringFlag{Name: "name", EnvVars: []string{"HACTL_NAME"}, Usage: "this master's `NAME`; default: the host's"}),
		Action: func(c *cli.Context) error {
			return withBackups(c, e, 0, func(ctx context.Context, t backupTool) error { return t.copy(ctx, nameOf(c, e)) })
		},
	}
}

func (t backupTool) copy(ctx context.Context, self string) error {
	if err := t.answers(ctx); err != nil {
		return err
	}
	var peers []job.Peer
	for _, m := range t.cluster.Masters {
		if m.Name == self {
			continue
		}
		agent, err := t.agentOf(m)
		if err != nil {
			return err
		}
		defer agent.Close()
		peers = append(peers, job.Peer{Name: m.Name, Open: func(ctx context.Context, path string) (io.ReadCloser, error) {
			r, err := agent.Open(ctx, path)
			if refusal := new(api.Error); errors.As(err, &refusal) && refusal.Code == http.StatusNotFound {
				return nil, fmt.Errorf("%w: %w", fs.ErrNotExist, err)
			}
			return r, err
		}})
	}
	copied, err := t.Copy(ctx, peers)
	if t.json {
		return errors.Join(err, writeJSON(t.env.stdout, map[string][]string{"copied": append([]string{}, copied...)}))
	}
	for _, name := range copied {
		fmt.Fprintln(t.env.stdout, name)
	}
	if err == nil && len(copied) == 0 {
		t.say("there is nothing to copy")
	}
	return err
}

func (t backupTool) agentOf(m config.Master) (*api.Client, error) {
	conf, err := api.ClientTLS(t.layout, m.Name)
	if err != nil {
		return nil, err
	}
	return api.NewClient(api.ClientConfig{Address: t.cluster.AgentAddress(m), TLS: conf})
}
