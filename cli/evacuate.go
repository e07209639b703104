package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/evacuate"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/mesosjson"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/maintenance"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// stopTime is how long frameworks get, after the time to move has passed, to take the rest out of discovery.
const stopTime = 20 * time.Second

var errReactivated = errors.New("the agent was reactivated")

// evacuation is the part of a drain in which frameworks move their tasks; see package evacuate.
type evacuation struct {
	cmd          *cobra.Command
	client       *client.Client
	id, host, ip string
	window       *mesos.Unavailability
	deactivated  bool
	// movers has the IDs of the frameworks to wait for. One that was connected at any time is expected back.
	movers map[string]bool
	said   map[string]bool
}

func newEvacuation(cmd *cobra.Command, c *client.Client, id string) (*evacuation, error) {
	e := &evacuation{cmd: cmd, client: c, id: id, movers: map[string]bool{}, said: map[string]bool{}}
	a, err := e.agent(cmd.Context())
	if a != nil {
		e.host = a.GetAgentInfo().GetHostname()
		e.ip, _, _ = net.SplitHostPort(agentOf(a).Address)
	}
	return e, err
}

// agent returns nil if the agent isn't registered.
func (e *evacuation) agent(ctx context.Context) (*operator.Response_GetAgents_Agent, error) {
	a, err := e.client.FindAgent(ctx, e.id)
	if errors.Is(err, client.ErrNotFound) {
		err = nil
	}
	return a, err
}

// say prints a line, unless it has done so before.
func (e *evacuation) say(format string, args ...any) {
	if line := Escape(fmt.Sprintf(format, args...)); !e.said[line] {
		e.said[line] = true
		e.cmd.PrintErrln("mezzo:", line)
	}
}

// run returns when the frameworks that take part have moved what they can, or their time is up.
func (e *evacuation) run(ctx context.Context, timeout time.Duration) error {
	var s drainStatus
	if err := e.status(ctx, &s); refused(err) {
		e.say("nothing moves first: %v", err)
		return nil
	} else if err != nil || s.State != "NONE" || !s.Connected {
		return err
	}
	e.window = evacuate.Window(time.Now(), timeout)
	if waiting, err := e.waitingFor(ctx, &s); err != nil || len(waiting) == 0 {
		return err
	}
	if _, planned, err := e.scheduled(ctx); err != nil || planned { // the master refuses the drain, and says why
		return err
	}
	defer e.withdraw(ctx)
	err := e.announce(ctx)
	if err == nil {
		_, err = e.client.Operator(ctx, &operator.Call{
			Type: operator.Call_DEACTIVATE_AGENT.Enum(), DeactivateAgent: &operator.Call_DeactivateAgent{AgentId: &mesos.AgentID{Value: &e.id}},
		})
	}
	if refused(err) {
		e.say("nothing moves first, because that takes a change of the maintenance schedule and a deactivation: %v", err)
		return nil
	} else if err != nil {
		return err
	}
	e.say("services move first, for at most %s", timeout)
	e.deactivated = true
	return e.wait(ctx, time.Now().Add(timeout).Add(stopTime))
}

func refused(err error) bool {
	return leader.IsStatus(err, http.StatusForbidden) || leader.IsStatus(err, http.StatusBadRequest)
}

func (e *evacuation) status(ctx context.Context, s *drainStatus) error {
	return e.client.GetJSON(ctx, nil, "/drain/status?agent="+url.QueryEscape(e.id), s)
}

func (e *evacuation) wait(ctx context.Context, until time.Time) error {
	pauses, answered := backoff.Backoff{First: 200 * time.Millisecond, Last: time.Second}, time.Now()
	for {
		waiting, err := e.look(ctx)
		switch {
		case err != nil && (ctx.Err() != nil || errors.Is(err, errReactivated) || time.Since(answered) > drainPatience):
			return err
		case err != nil:
			e.say("%v; trying again", err)
		case len(waiting) == 0:
			return nil
		case time.Now().After(until):
			e.say("no longer waiting for %s", strings.Join(waiting, ", "))
			return nil
		default:
			e.say("waiting for %s", strings.Join(waiting, ", "))
			answered = time.Now()
		}
		if err := pauses.Wait(ctx); err != nil {
			return err
		}
	}
}

// look returns what there is to wait for, and keeps the window in the schedule. The drain of another agent on the machine may have
// replaced or removed it.
func (e *evacuation) look(ctx context.Context) (waiting []string, _ error) {
	a, err := e.agent(ctx)
	var s drainStatus
	if err == nil {
		err = e.status(ctx, &s)
	}
	switch {
	case err != nil || s.State != "NONE":
		return nil, err
	case a == nil || !s.Connected:
		return []string{"the agent to connect"}, nil
	case !a.GetDeactivated():
		return nil, errReactivated
	}
	window, planned, err := e.scheduled(ctx)
	if e.window = cmp.Or(window, e.window); err == nil && window == nil && !planned {
		err = e.announce(ctx)
	}
	if err != nil || planned {
		return nil, err
	}
	return e.waitingFor(ctx, &s)
}

// waitingFor describes the frameworks that have yet to move tasks, and prints their notes.
func (e *evacuation) waitingFor(ctx context.Context, s *drainStatus) ([]string, error) {
	frameworks, _, err := e.client.Frameworks(ctx)
	present, waiting := map[string]bool{}, map[string]bool{}
	for _, x := range s.Remaining {
		present[x.FrameworkID] = present[x.FrameworkID] || !x.Ended
	}
	for _, f := range frameworks {
		id, name := f.GetFrameworkInfo().GetId().GetValue(), f.GetFrameworkInfo().GetName()
		reports, takesPart := evacuate.Reports(f.GetFrameworkInfo())
		r := reports[e.id]
		current := r.Start.UnixNano() == e.window.GetStart().GetNanoseconds()
		for _, note := range r.Notes {
			if current {
				e.say("%s: %s", name, note)
			}
		}
		switch {
		case !takesPart || !present[id] || current && r.Left == 0:
		case !f.GetConnected() && !e.movers[id]:
			e.say("%s isn't connected, so its tasks can't move first", name)
		case !f.GetConnected():
			waiting[name+" to connect"] = true
		case current:
			e.movers[id], waiting[fmt.Sprintf("%s (%d left)", name, r.Left)] = true, true
		default:
			e.movers[id], waiting[name] = true, true
		}
	}
	return slices.Sorted(maps.Keys(waiting)), err
}

// scheduled returns the window that a drain has put into the schedule for the agent's machine, and whether it has planned maintenance.
func (e *evacuation) scheduled(ctx context.Context) (window *mesos.Unavailability, planned bool, _ error) {
	r, err := e.client.Operator(ctx, &operator.Call{Type: operator.Call_GET_MAINTENANCE_SCHEDULE.Enum()})
	for _, w := range r.GetGetMaintenanceSchedule().GetSchedule().GetWindows() {
		for _, m := range w.GetMachineIds() {
			switch named := strings.EqualFold(m.GetHostname(), e.host); {
			case named && m.GetIp() == "" && evacuate.IsWindow(w.GetUnavailability()):
				window = w.GetUnavailability()
			case named && (m.GetIp() == "" || net.ParseIP(e.ip) == nil), (named || m.GetHostname() == "") && m.GetIp() == e.ip:
				planned = true
			}
		}
	}
	return window, planned, err
}

func (e *evacuation) machines() []*mesos.MachineID { return []*mesos.MachineID{{Hostname: &e.host}} }

func (e *evacuation) announce(ctx context.Context) error {
	body, err := mesosjson.Marshal(&maintenance.Schedule{Windows: []*maintenance.Window{{MachineIds: e.machines(), Unavailability: e.window}}})
	if err != nil {
		return err
	}
	return e.client.Post(ctx, "/maintenance/add", body)
}

// withdraw removes a drain's window from the schedule, even if ctx has ended. It reports whether there was one.
func (e *evacuation) withdraw(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	window, _, _ := e.scheduled(ctx) // the next drain or reactivation tries again
	if window == nil {
		return false
	}
	body, _ := json.Marshal(e.machines())
	if err := e.client.Post(ctx, "/maintenance/cancel", body); err != nil && !leader.IsStatus(err, http.StatusBadRequest) { // or it's gone already
		e.say("cannot remove the drain from the maintenance schedule (run `mezzo maintenance cancel %s`): %v", e.host, err)
	}
	return true
}

// drain sends DRAIN_AGENT. The master refuses that while a drain that was killed, or another one on the machine, is in the schedule.
func (e *evacuation) drain(ctx context.Context, drain *operator.Call_DrainAgent) error {
	for tries := 1; ; tries++ {
		_, err := e.client.Operator(ctx, &operator.Call{Type: operator.Call_DRAIN_AGENT.Enum(), DrainAgent: drain})
		if !leader.IsStatus(err, http.StatusBadRequest) || tries == 10 {
			return err
		}
		if !e.withdraw(ctx) && tries > 1 { // the other drain may have just removed it
			return err
		}
	}
}
