package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// Machines returns the machines that can run steps. The daemons in down don't answer. Those in apart were set up by hand, or are of
// an earlier release.
func (d *Driver) Machines(ctx context.Context) (machines []*Machine, down, apart []Daemon, err error) {
	s, err := d.awaitAll(ctx, 0, reconnectTime, func(*replica.SettingsReport) error { return nil })
	if err != nil {
		return nil, nil, nil, err
	}
	for _, m := range s.sorted() {
		err = errors.Join(err, m.checkAgents())
	}
	return s.sorted(), s.down, s.apart, err
}

// Call runs a step, such as "upgrade/stage", on a machine. in and out are sent as JSON, and out may be nil. Call rides out elections and
// restarts, so the step may run several times.
func (d *Driver) Call(ctx context.Context, m *Machine, step string, in, out any) error {
	return d.Retry(ctx, func(context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, d.pace.Timeout) // a step may take longer than other requests
		defer cancel()
		return d.put(ctx, m, step, leader.Request{Body: encode(in)}, out)
	})
}

// Send is like Call, for an input of any size. It may take any time, as long as the machine keeps reading.
func (d *Driver) Send(ctx context.Context, m *Machine, step string, open func() (io.ReadCloser, error), out any) error {
	return d.Retry(ctx, func(context.Context) error {
		body, err := open()
		if err != nil {
			return Final(err)
		}
		defer body.Close()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stall := time.AfterFunc(d.pace.Timeout, cancel)
		defer stall.Stop()
		return d.put(ctx, m, step, leader.Request{Stream: io.TeeReader(body, watchdog{stall, d.pace.Timeout})}, out)
	})
}

// watchdog postpones a timer with each write.
type watchdog struct {
	timer *time.Timer
	delay time.Duration
}

// Write implements io.Writer.
func (w watchdog) Write(p []byte) (int, error) {
	w.timer.Reset(w.delay)
	return len(p), nil
}

func (d *Driver) put(ctx context.Context, m *Machine, step string, req leader.Request, out any) error {
	agent := m.Daemon(fleet.AgentKind)
	if agent == nil {
		return Final(errors.New("the machine's agent doesn't answer; see `mezzo status`"))
	}
	if err := d.CheckLease(ctx); err != nil { // this also finds the leader, which a stream can't do
		return err
	}
	if out == nil {
		out = new(any)
	}
	req.Path = "/machine/" + step
	err := d.client.PutJSON(ctx, &client.Agent{ID: agent.AgentID}, req, out)
	if failed, ok := errors.AsType[*leader.StatusError](err); ok && failed.Status == http.StatusUnprocessableEntity {
		return Final(errors.New(failed.Text))
	}
	return err
}

// Restart restarts a machine's daemons of some kinds, and waits as AwaitRestart does. A leader hands over first.
func (d *Driver) Restart(ctx context.Context, m *Machine, action string, kinds ...string) error {
	if err := d.AwaitRestart(ctx, m, d.pace.Timeout); err != nil {
		return err
	}
	_, err := d.await(ctx, d.pace.wayBack(), func(s *survey) error {
		// A restart may cut off its own response. So each try leaves out the daemons that have begun.
		left := slices.DeleteFunc(slices.Clone(kinds), func(kind string) bool {
			now := s.daemon(m, kind)
			return !m.needs(kind) || now != nil && (now.Settings.Changing || !m.has(now.Settings.Process))
		})
		if len(left) == 0 {
			return nil
		}
		return d.put(ctx, m, action+"/restart", leader.Request{Body: encode(left)}, nil)
	})
	if err != nil {
		return fmt.Errorf("restart the daemons on %s: %w", m, err)
	}
	return d.AwaitRestart(ctx, m, d.pace.wayBack(), kinds...)
}

// AwaitRestart waits until all of a machine's daemons have settled, and those of some kinds are other processes than in m.Daemons.
// It then updates m.Daemons. So call it without kinds before a step that restarts daemons.
func (d *Driver) AwaitRestart(ctx context.Context, m *Machine, patience time.Duration, kinds ...string) error {
	s, err := d.await(ctx, patience, func(s *survey) error {
		for _, kind := range kinds {
			if now := s.daemon(m, kind); m.needs(kind) && (now == nil || m.has(now.Settings.Process)) {
				return fmt.Errorf("on %s, the %s hasn't started again", m, kind)
			}
		}
		return s.checkReports([]*Machine{m, cmp.Or(s.machines[m.ID], m)}, isSettled) // it may have more daemons now
	})
	if err == nil {
		m.Daemons = s.machines[m.ID].Daemons
	}
	return err
}

// needs reports whether the machine should have a daemon of a kind, even if that doesn't answer.
func (m *Machine) needs(kind string) bool { return kind == fleet.AgentKind || m.Votes() }

func (m *Machine) has(process string) bool {
	return slices.ContainsFunc(m.Daemons, func(d fleet.DaemonStatus) bool { return d.Settings.Process == process })
}
