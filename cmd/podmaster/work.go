package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/lease/singleton"
	"github.com/hactl/hactl/internal/lease/standby"
	"github.com/hactl/hactl/internal/units"
	"github.com/hactl/hactl/internal/units/staticpod"
	"github.com/hactl/hactl/internal/units/systemd"
)

// makeWork makes the work for which the lock is held: a static pod's manifest, a systemd unit
// or a command.
func (p *podmaster) makeWork(ctx context.Context, e *env) (err error) {
	o := p.o
	var probe *singleton.Health
	if o.health.URL != "" {
		if probe, err = singleton.NewHealth(o.health); err != nil {
			return usage("%w", err)
		}
	}
	events := singleton.RegisterMetrics(p.gather, p.elector)
	events.Failed = p.notifier.Failed
	switch {
	case o.source != "":
		return p.makeManifest(probe, events)
	case o.unit != "":
		return p.makeUnit(ctx, probe, events)
	default:
		return p.makeCommand(e, probe, events)
	}
}

func (p *podmaster) makeManifest(probe *singleton.Health, events singleton.Events) (err error) {
	o := p.o
	cfg := singleton.ManifestConfig{
		Source: o.source, Dest: o.dest, Every: o.every, Health: probe, StopTime: p.elector.Config().StopTime, StopGrace: o.stopGrace,
		Logger: o.log, Events: events,
	}
	var kubelet *singleton.Kubelet
	if o.kubelet.URL != "" {
		if kubelet, err = singleton.NewKubelet(o.kubelet); err != nil {
			return usage("%w", err)
		}
	}
	cfg.Stopped = singleton.Confirm(probe, kubelet)
	if ownUnit() != "" {
		if p.systemd, err = systemd.New(systemd.Config{Logger: o.log}); err != nil {
			return err
		}
		cfg.Systemd = p.systemd
	}
	manifest, err := singleton.NewManifest(cfg)
	p.work = manifest
	return err
}

func (p *podmaster) makeUnit(ctx context.Context, probe *singleton.Health, events singleton.Events) (err error) {
	o := p.o
	cleanup := func(token int64) json.RawMessage {
		target := p.unit.Target()
		return o.cleanup(token, &target)
	}
	p.unit, err = singleton.NewUnit(ctx, singleton.UnitConfig{
		Unit: o.unit, Key: o.key, Holder: o.whoami, StopTime: p.elector.Config().StopTime, StopGrace: o.stopGrace,
		OneShot: o.oneShot, CrashBudget: o.crashBudget, CrashWindow: o.crashWindow,
		Health: probe, Orphan: cleanup, Logger: o.log, Events: events,
	})
	if err != nil {
		return unitError(o.unit, err)
	}
	if p.unit.Bound() == "" || os.Getenv("WATCHDOG_USEC") == "" {
		o.log.Warn("podmaster runs in no systemd unit with a watchdog: only its supervisor ends the unit when podmaster cannot",
			"hint", "deploy/systemd/podmaster@.service")
	}
	p.work = p.unit
	return nil
}

func (p *podmaster) makeCommand(e *env, probe *singleton.Health, events singleton.Events) (err error) {
	o, suspend := p.o, time.Duration(0)
	if o.lease.Suspends {
		suspend = p.elector.Config().TTL / 3
		events.Suspended = p.notifier.Suspended
	}
	cfg := singleton.ChildConfig{
		Command: o.command, Stdin: e.stdin, Key: o.key, Holder: o.whoami, StopTime: p.elector.Config().StopTime, StopGrace: o.stopGrace,
		Suspend: suspend, OneShot: o.oneShot, CrashBudget: o.crashBudget, CrashWindow: o.crashWindow,
		OverloadHistory: p.notifier.OverloadHistory, Health: probe,
		Orphan: func(token int64) json.RawMessage { return o.cleanup(token, nil) }, Logger: o.log, Events: events,
	}
	p.child, err = singleton.NewChild(cfg)
	if pod, other := staticpod.Parse(o.command); other == nil {
		p.work = podWork{p.child, pod, o.log}
		return err
	}
	p.work = p.child
	if err != nil || !o.warm {
		return err
	}
	if err := standby.Check(o.command); err != nil { // a cold scheduler is better than none
		o.log.Warn("--warm-scheduler is not used: the command starts when the lease begins", "err", err)
		return nil
	}
	cfg.Command = append([]string{"/proc/self/exe", standby.Arg}, o.command...)
	if p.child, err = singleton.NewChild(cfg); err == nil {
		p.work = singleton.NewWarm(p.child)
	}
	return err
}

// unitError adds to an error of NewUnit what to do about it.
func unitError(unit string, err error) error {
	switch {
	case errors.Is(err, units.ErrNoUnit):
		return exitcode.Errorf(exitcode.Failed, "--unit: %w", err).WithHint("systemctl list-unit-files --type=service")
	case errors.Is(err, systemd.ErrEnabled):
		return exitcode.Errorf(exitcode.Refused, "--unit: %w", err).WithHint("systemctl disable --now %s", unit)
	default:
		return fmt.Errorf("--unit: %w", err)
	}
}
