package cli

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// drainStatus is the master's /drain/status, and the output of `mezzo agent drain -o json`.
type drainStatus struct {
	State     string        `json:"state"`
	Connected bool          `json:"connected"`
	MaxGrace  time.Duration `json:"max_grace_period"`
	Remaining []struct {
		Kind        string `json:"kind"`
		ID          string `json:"id"`
		Ended       bool   `json:"ended"`
		Framework   string `json:"framework"`
		FrameworkID string `json:"framework_id"`
		Principal   string `json:"principal"`
	} `json:"remaining"`
}

func newDrain(o *Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "drain AGENT", Short: "Move an agent's services, end its other tasks, and stop offering it",
		Long: `Stops the offers of an agent, and lets the job scheduler move its services: replacements start before instances stop, unless
a volume, a constraint or a lack of room forbids it. Ctrl-C stops it, and leaves the agent deactivated. So does the end of
--move-timeout, if a member of a clustered job must stay because another one is down.

Then the agent kills its remaining tasks, each with its own grace period. Until they have ended, the command shows what is still
running and whose it is. Ctrl-C now only stops watching. To hurry the drain, repeat it with a shorter --grace.

The agent stays drained, even after a reboot, until you run 'mezzo agent reactivate'.`,
		Example: "  mezzo agent drain web-3.example\n  mezzo agent drain web-3.example --grace 30s\n  mezzo agent drain S7 --gone --detach",
	}
	grace := cmd.Flags().Duration("grace", 0, "longest `DURATION` that a task gets to end (default: the master's drain_max_grace_period)")
	gone := cmd.Flags().Bool("gone", false, "remove the agent permanently once it's drained")
	detach := cmd.Flags().BoolP("detach", "d", false, "don't wait for the tasks to end; implies --now unless --move-timeout is given")
	timeout := cmd.Flags().Duration("move-timeout", 10*time.Minute, "longest `DURATION` that services get to move")
	now := cmd.Flags().Bool("now", false, "kill all tasks at once, without moving services first")
	return o.aboutAgent(cmd, func(c *client.Client, id string) error {
		drain := &operator.Call_DrainAgent{AgentId: &mesos.AgentID{Value: &id}, MarkGone: gone}
		if cmd.Flags().Changed("grace") {
			drain.MaxGracePeriod = durationpb.New(*grace)
		}
		if *timeout < 0 {
			return errors.New("--move-timeout must not be negative")
		}
		moves := !*now && (!*detach || cmd.Flags().Changed("move-timeout"))
		e := newEvacuation(cmd, c, id)
		var err error
		if moves && *grace >= 0 { // the master refuses a negative one
			err = e.run(cmd.Context(), *timeout)
		}
		if err == nil {
			_, err = c.Operator(cmd.Context(), &operator.Call{Type: operator.Call_DRAIN_AGENT.Enum(), DrainAgent: drain})
		}
		if err != nil {
			e.withdrawNotice(cmd.Context())
			if e.deactivated && !errors.Is(err, errReactivated) {
				e.say("the drain has stopped, and the agent is deactivated: its remaining tasks keep running, but none starts there; "+
					"drain it again, or run `mezzo agent reactivate %s`", id)
			}
			return fmt.Errorf("drain agent %s: %w", id, err)
		}
		s, err := followDrain(cmd, c, id, *detach)
		if err != nil {
			return err
		}
		return o.Print(cmd.OutOrStdout(), Rows{Empty: "agent " + Escape(id) + " is " + strings.ToLower(s.State), Value: s})
	})
}

// DrainSafely drains an agent, but fails rather than kill a task that a job scheduler hasn't let go. The agent stays deactivated.
func DrainSafely(cmd *cobra.Command, c *client.Client, id string, timeout time.Duration) error {
	ctx, e := cmd.Context(), newEvacuation(cmd, c, id)
	e.strict, e.deadline = true, time.Now().Add(timeout)
	err := e.announce(ctx)
	if err == nil || leader.IsStatus(err, http.StatusBadRequest) { // the agent may be drained already
		err = e.wait(ctx, e.deadline.Add(stopTime))
	}
	if err == nil {
		drain := &operator.Call_DrainAgent{AgentId: &mesos.AgentID{Value: &id}}
		_, err = c.Operator(ctx, &operator.Call{Type: operator.Call_DRAIN_AGENT.Enum(), DrainAgent: drain})
	}
	if err != nil {
		e.withdrawNotice(ctx)
		return fmt.Errorf("drain agent %s: %w", id, err)
	}
	_, err = followDrain(cmd, c, id, false)
	return err
}

// drainPatience is how long a drain is followed without an answer, for example while the masters elect a leader.
const drainPatience = time.Minute

// followDrain prints the progress of a drain whenever it changes, until the drain is done or, with detach, once.
func followDrain(cmd *cobra.Command, c *client.Client, id string, detach bool) (drainStatus, error) {
	pauses, shown, answered := backoff.Backoff{First: 200 * time.Millisecond, Last: 2 * time.Second}, "", time.Now()
	for {
		var s drainStatus
		var progress string
		switch err := c.GetJSON(cmd.Context(), nil, "/drain/status?agent="+url.QueryEscape(id), &s); {
		case err != nil && (cmd.Context().Err() != nil || time.Since(answered) > drainPatience):
			return s, fmt.Errorf("follow the drain, which goes on: %w", err)
		case err != nil:
			progress = "mezzo: " + Escape(err.Error()) + "; trying again\n"
		case s.State == "NONE":
			return s, fmt.Errorf("agent %s has left the cluster or was reactivated", id)
		case s.State != "DRAINING":
			return s, nil
		default:
			progress, answered = s.progress(), time.Now()
		}
		if progress != shown {
			cmd.PrintErr(progress)
		}
		if shown = progress; detach && s.State != "" {
			return s, nil
		}
		if err := backoff.Sleep(cmd.Context(), pauses.Next()); err != nil {
			return s, err
		}
	}
}

// progress says what a drain waits for.
func (s *drainStatus) progress() string {
	const most = 20
	switch {
	case !s.Connected:
		return "mezzo: waiting for the agent to connect; if it never will, run `mezzo agent gone`\n"
	case len(s.Remaining) == 0:
		return "mezzo: waiting for the master to finish the drain\n"
	}
	r := Rows{Header: []string{"kind", "id", "framework", "principal", "waiting for"}, cut: []string{"framework"}}
	for _, x := range s.Remaining[:min(len(s.Remaining), most)] {
		what := "its end"
		if x.Ended {
			what = "the framework to acknowledge its end"
		}
		r.Cells = append(r.Cells, []string{x.Kind, x.ID, x.Framework, cmp.Or(x.Principal, "-"), what})
	}
	if more := len(s.Remaining) - most; more > 0 {
		r.Notes = []string{fmt.Sprintf("and %d more", more)}
	}
	return fmt.Sprintf("mezzo: draining, %d left; tasks get at most %s to end\n%s", len(s.Remaining), s.MaxGrace, r.table(false))
}
