package daemon

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/api/agentapi"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/admin"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/follower"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
)

// follow makes a master that has started follow the cluster's file.
func (m *masterDaemon) follow() {
	d := m.following(m.plugins)
	d.Contact, d.HandOver = m.store.DocumentsCheck(), m.store.HandOver
	m.Follower.Follow(d)
}

// follow makes an agent that has recovered follow the cluster's file. Call it before the agent registers.
func (a *agentDaemon) follow(s *link.Subscriber) {
	if a.Follower == nil {
		return
	}
	d := a.following(a.plugins)
	d.Contact = func(context.Context) error {
		if s.IsCurrent() {
			return nil
		}
		return errors.Join(errors.New("it isn't registered with a master"), a.client.LastError())
	}
	d.Hold = func(reason string) { a.loop.Post(agent.HoldChanged{Reason: reason}) }
	d.Hold(a.Follower.Lack())
	a.Follower.Follow(d)
}

// steps returns nil on a machine that was set up by hand.
func (a *agentDaemon) steps() (*agentapi.Steps, error) {
	if a.Follower == nil {
		return nil, nil //nolint:nilnil // such a machine has no steps
	}
	self, err := os.Executable()
	return &agentapi.Steps{Program: self, File: a.Path}, err
}

// following returns the effects that masters and agents have in common.
func (o Options) following(h *plugin.Host) follower.Daemon {
	return follower.Daemon{
		Log: o.Log, Documents: o.documents, Check: CheckRevision,
		Prepare: func(ctx context.Context, r clusterfile.Revision) error {
			specs, err := o.specsAt(r)
			if err != nil {
				return err
			}
			return h.Fetch(ctx, specs)
		},
		Reload: func(ctx context.Context, r clusterfile.Revision, changes []replica.SettingChange) error {
			specs, err := o.specsAt(r)
			for _, s := range specs {
				if err == nil && isChanged(s, changes) {
					err = h.Reload(ctx, s)
				}
			}
			return err
		},
	}
}

func (o Options) specsAt(r clusterfile.Revision) ([]plugin.Spec, error) {
	settings, err := config.LoadAt(o.Path, r)
	if err != nil {
		return nil, err
	}
	return admin.AllSpecs(settings)
}

func isChanged(s plugin.Spec, changes []replica.SettingChange) bool {
	return slices.ContainsFunc(changes, func(c replica.SettingChange) bool {
		return strings.HasPrefix(c.Path, "plugin."+s.Kind+"."+s.Name+".")
	})
}
