package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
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
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// stopTime is the extra time that frameworks get, after the drain's deadline, to remove their remaining tasks from service discovery.
const stopTime = 20 * time.Second

var errReactivated = errors.New("the agent was reactivated")

// evacuation is the part of a drain in which frameworks move their tasks; see package evacuate.
type evacuation struct {
	cmd    *cobra.Command
	client *client.Client
	id     string
	// deadline is the time by which frameworks must have moved their tasks.
	deadline time.Time
	// deactivated is set once the drain has deactivated the agent. noticed is set if the master may have stored a drain notice.
	deactivated, noticed bool
	// movers has the IDs of the frameworks to wait for. If one of these frameworks disconnects, the drain waits for it to reconnect.
	movers map[string]bool
	said   map[string]bool
	// held describes a task that must stay to preserve a quorum, according to the frameworks' latest reports.
	held string
	// strict makes the drain fail, instead of killing tasks whose framework hasn't agreed.
	strict bool
}

func newEvacuation(cmd *cobra.Command, c *client.Client, id string) *evacuation {
	return &evacuation{cmd: cmd, client: c, id: id, movers: map[string]bool{}, said: map[string]bool{}}
}

func (e *evacuation) agent(ctx context.Context) (*operator.Response_GetAgents_Agent, error) {
	a, err := e.client.FindAgent(ctx, e.id)
	if errors.Is(err, client.ErrNotFound) {
		err = nil
	}
	return a, err
}

func (e *evacuation) say(format string, args ...any) {
	if line := Escape(fmt.Sprintf(format, args...)); !e.said[line] {
		e.said[line] = true
		e.cmd.PrintErrln("mezzo:", line)
	}
}

// evacuationState is what the master says about an evacuation at one moment.
type evacuationState struct {
	drainStatus

	// NoticeDeadline is in Unix nanoseconds, or 0 if there's no drain notice.
	NoticeDeadline int64 `json:"notice_deadline"`
	// Scheduled is set if the agent's machine is in the maintenance schedule.
	Scheduled bool `json:"scheduled"`

	// frameworks are the frameworks that support evacuation and have a task on the agent, or a report about the agent.
	frameworks []*operator.Response_GetFrameworks_Framework
}

func (e *evacuation) state(ctx context.Context) (*evacuationState, error) {
	s := &evacuationState{}
	if err := e.client.GetJSON(ctx, nil, "/drain/status?agent="+url.QueryEscape(e.id), s); err != nil || s.State != "NONE" || !s.Connected {
		return s, err
	}
	frameworks, _, err := e.client.Frameworks(ctx)
	if err != nil {
		return s, err
	}
	present := s.present()
	for _, f := range frameworks {
		reports, takesPart := evacuate.Reports(f.GetFrameworkInfo())
		if _, reported := reports[e.id]; reported || takesPart && present[f.GetFrameworkInfo().GetId().GetValue()] {
			s.frameworks = append(s.frameworks, f)
		}
	}
	return s, nil
}

// present returns the IDs of the frameworks that still run something on the agent.
func (s *evacuationState) present() map[string]bool {
	present := map[string]bool{}
	for _, x := range s.Remaining {
		present[x.FrameworkID] = present[x.FrameworkID] || !x.Ended
	}
	return present
}

// run waits until the frameworks that support evacuation have moved the tasks they can, or until time runs out. It
// returns an error if the deadline has passed and moving a task would still break a quorum.
func (e *evacuation) run(ctx context.Context, timeout time.Duration) error {
	s, err := e.state(ctx)
	if refused(err) {
		e.say("nothing moves first: %v", err)
		return nil
	}
	if err != nil || s.Scheduled || len(e.waitingFor(s, 0)) == 0 { // if s.Scheduled, the master will reject the drain with its own error
		return err
	}
	e.deadline = time.Now().Add(timeout)
	if err := e.announce(ctx); refused(err) {
		return nil // DRAIN_AGENT will fail with the same error
	} else if err != nil {
		return err
	}
	e.say("services move first, for at most %s", timeout)
	e.deactivated = true
	return e.wait(ctx, e.deadline.Add(stopTime))
}

// announce deactivates the agent, and asks the frameworks to leave it.
func (e *evacuation) announce(ctx context.Context) error {
	left := max(0, time.Until(e.deadline))
	e.noticed = true
	err := e.client.Post(ctx, "/drain/announce?"+url.Values{"agent": {e.id}, "timeout": {left.String()}}.Encode(), nil)
	if refused(err) {
		e.noticed = false
	}
	return err
}

// withdrawNotice cancels the drain notice on the master after a drain has failed or was interrupted. It works even if ctx has ended.
func (e *evacuation) withdrawNotice(ctx context.Context) {
	if !e.noticed {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	if err := e.client.Post(ctx, "/drain/withdraw?agent="+url.QueryEscape(e.id), nil); err != nil {
		e.say("cannot withdraw the drain's notice, so services still leave the agent until it's reactivated: %v", err)
	}
}

func refused(err error) bool {
	return leader.IsStatus(err, http.StatusForbidden) || leader.IsStatus(err, http.StatusBadRequest)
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
		case time.Now().After(e.deadline) && e.held != "":
			return fmt.Errorf("the time to move is over, and %s; to stop it anyway, which can cost the quorum, pass --now to `mezzo agent drain`",
				Escape(e.held))
		case time.Now().After(until) && e.strict:
			return fmt.Errorf("the time to move is over, and the drain still waits for %s", Escape(strings.Join(waiting, ", ")))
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

// look returns what the drain is still waiting for. It also announces the drain again if needed, because another drain
// may have withdrawn the notice.
func (e *evacuation) look(ctx context.Context) (waiting []string, _ error) {
	a, err := e.agent(ctx)
	if err != nil {
		return nil, err
	}
	s, err := e.state(ctx)
	switch {
	case err != nil || s.State != "NONE" || s.Scheduled:
		return nil, err
	case a == nil || !s.Connected:
		return []string{"the agent to connect"}, nil
	case !a.GetDeactivated():
		return nil, errReactivated
	case s.NoticeDeadline == 0:
		err = e.announceAgain(ctx)
	}
	return e.waitingFor(s, s.NoticeDeadline), err
}

// announceAgain announces the drain, unless somebody has reactivated the agent since the state was read.
func (e *evacuation) announceAgain(ctx context.Context) error {
	a, err := e.agent(ctx)
	if err != nil || !a.GetDeactivated() {
		return err
	}
	return e.announce(ctx)
}

// waitingFor describes the frameworks that still have tasks to move, and prints their notes. The start parameter
// identifies the drain's announcement. Progress reports about any other announcement are ignored.
func (e *evacuation) waitingFor(s *evacuationState, start int64) []string {
	present, waiting := s.present(), map[string]bool{}
	e.held = ""
	for _, f := range s.frameworks {
		id, name := f.GetFrameworkInfo().GetId().GetValue(), f.GetFrameworkInfo().GetName()
		r, current := evacuate.Progress(f.GetFrameworkInfo(), e.id, start)
		for _, note := range r.Notes {
			e.say("%s: %s", name, note)
		}
		if r.Held != "" && present[id] {
			e.held = name + ": " + r.Held
		}
		switch {
		case !present[id] || current && r.Left == 0:
		case !f.GetConnected() && !e.movers[id] && !e.strict:
			e.say("%s isn't connected, so its tasks can't move first, and are killed even if that costs a job its quorum", name)
		case !f.GetConnected():
			waiting[name+" to connect"] = true
		case current:
			e.movers[id], waiting[fmt.Sprintf("%s (%d left)", name, r.Left)] = true, true
		default:
			e.movers[id], waiting[name] = true, true
		}
	}
	return slices.Sorted(maps.Keys(waiting))
}
