package trial

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/report"
)

// failedCalls is how many times one plugin method must fail, with no successful call, before the plugin counts as unhealthy.
const failedCalls = 3

// ErrNoAnswer means that it's not known yet whether a daemon is healthy, because it doesn't answer, or one of its plugins is starting.
var ErrNoAnswer = errors.New("no answer")

// health watches the plugins of one master or agent.
type health struct {
	daemon fleet.DaemonStatus
	// before has the plugins before the change. since has them at the first check after it, and is the baseline for counters.
	before, since []report.Status
}

func (h *health) read(ctx context.Context, login *client.Client) (plugins []report.Status, err error) {
	at := &client.Agent{ID: h.daemon.AgentID}
	if h.daemon.Kind == fleet.MasterKind {
		if at, err = login.AgentAt(h.daemon.Name); err != nil {
			return nil, err
		}
	}
	err = fleet.ListPlugins(ctx, login, at, "", &plugins)
	return plugins, err
}

// check returns an error if a plugin has a new problem. It ignores a plugin that was down before, unless its program has changed,
// or the change is about that plugin.
func (h *health) check(ctx context.Context, login *client.Client, subject report.Status) error {
	plugins, err := h.read(ctx, login)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNoAnswer, err)
	}
	if h.since == nil {
		h.since = plugins
	}
	var starting error
	for _, now := range plugins {
		before, existed := Among(h.before, now.Kind, now.Name)
		since, _ := Among(h.since, now.Kind, now.Name)
		isSubject := now.Kind == subject.Kind && now.Name == subject.Name
		wasDown := existed && (before.State != report.Ready || !before.FailedSince.IsZero())
		if wasDown && before.SHA256 == now.SHA256 && !isSubject {
			continue
		}
		if now.State == report.Starting && now.Error == "" && now.Restarts == since.Restarts {
			starting = fmt.Errorf("%w: %s", ErrNoAnswer, now.Trouble())
		} else if trouble := newTrouble(before, since, now); trouble != "" {
			return errors.New(trouble)
		}
	}
	return starting
}

// Among returns the plugin with a kind and a name.
func Among(plugins []report.Status, kind, name string) (report.Status, bool) {
	for _, p := range plugins {
		if p.Kind == kind && p.Name == name {
			return p, true
		}
	}
	return report.Status{}, false
}

// newTrouble describes any new problem with a plugin, or returns "" if there is none. A new plugin has the zero status as before.
// The current counters may be lower than those in since, because they reset when the daemon restarts.
func newTrouble(before, since, now report.Status) string {
	name := fmt.Sprintf("%s %q: ", now.Kind, now.Name)
	switch {
	case now.State != report.Ready && now.Error != "":
		return name + "the plugin has crashed: " + now.Error
	case now.Restarts > 0 && now.Restarts != since.Restarts:
		return name + "the plugin has crashed: " + now.LastError
	case now.State != report.Ready, now.Problem != "" && now.Problem != before.Problem:
		return now.Trouble()
	case now.Bugs > since.Bugs:
		return name + "the plugin has failed with an unexpected error, or broken its contract; see the daemon's log"
	}
	for _, is := range now.RPCs {
		old, was := calls(before, is.Method), calls(since, is.Method)
		if old.Errors == old.Count && was.Errors == was.Count { // it never succeeded, like an optional method that the plugin lacks
			continue
		}
		if is.Count >= was.Count+failedCalls && is.Count-is.Errors == was.Count-was.Errors {
			return fmt.Sprintf("%sall %d calls of %s have failed; see the daemon's log", name, is.Count-was.Count, is.Method)
		}
	}
	return ""
}

func calls(p report.Status, method string) report.RPC {
	if i := slices.IndexFunc(p.RPCs, func(r report.RPC) bool { return r.Method == method }); i >= 0 {
		return p.RPCs[i]
	}
	return report.RPC{}
}
