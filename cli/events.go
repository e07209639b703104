package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/cmdline"
	"github.com/mezzo-cluster/mezzo/sdk/framework"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/mesosjson"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

func newEvents(o *Options) *cobra.Command {
	var agent, framework string
	cmd := &cobra.Command{
		Use: "events", Short: "Print changes of tasks, frameworks and agents as they happen", GroupID: "work", Args: Args(cobra.NoArgs),
		Long: `Prints a line for each change until Ctrl-C. If the master restarts or another one takes over, it continues there; changes in
between are missing. With -o json, each line is an event of Mesos's operator API, beginning with the whole state.`,
		Example: "  mezzo events\n  mezzo events --framework shop\n  mezzo events --agent node1      # as the agent sees them\n  mezzo events -o json",
		RunE: o.Connected(func(cmd *cobra.Command, c *client.Client, _ []string) error {
			at, err := FindAgent(cmd.Context(), c, agent)
			if err != nil {
				return err
			}
			p := &eventPrinter{w: cmd.OutOrStdout(), colors: paletteOf(cmd.OutOrStdout()), json: o.Output == "json"}
			p.subscribed(nil) // an agent may send anything first
			if p.framework, err = frameworkID(cmd.Context(), c, framework); err != nil {
				return err
			}
			err = c.Events(cmd.Context(), client.Stream{Agent: at, Whole: p.json}, p.print, func(err error) {
				fmt.Fprintf(cmd.ErrOrStderr(), "mezzo: %v; reconnecting\n", err)
			})
			if errors.Is(err, context.Canceled) {
				return nil // Ctrl-C ends the output
			}
			return err
		}),
	}
	AskAgent(cmd, &agent)
	cmd.Flags().StringVar(&framework, "framework", "", "print only changes of the framework with this `NAME` or ID")
	return cmd
}

// taskRef identifies a task.
type taskRef struct{ framework, id string }

func refOf(t *mesos.Task) taskRef {
	return taskRef{t.GetFrameworkId().GetValue(), t.GetTaskId().GetValue()}
}

// eventPrinter prints events. It remembers names, because most events only have IDs.
type eventPrinter struct {
	w         io.Writer
	colors    palette
	json      bool
	framework string

	tasks     map[taskRef]string
	hostnames map[string]string
}

// eventLine is an event for people.
type eventLine struct{ what, text, framework string }

func (p *eventPrinter) print(e *master.Event) error {
	l := p.describe(e)
	if p.framework != "" && l.framework != p.framework {
		return nil
	}
	line := fmt.Sprintf("%s  %s%*s  %s", time.Now().Format(time.TimeOnly), p.colors.state(l.what), max(0, 11-len(l.what)), "", Escape(l.text))
	if p.json {
		data, err := mesosjson.Append(nil, e)
		if err != nil {
			return err
		}
		line = cmdline.EscapeJSON(string(data))
	}
	_, err := fmt.Fprintln(p.w, line)
	return err
}

func (p *eventPrinter) describe(e *master.Event) eventLine {
	switch {
	case e.GetSubscribed() != nil:
		return p.subscribed(e.GetSubscribed().GetGetState())
	case e.GetTaskAdded() != nil:
		t := e.GetTaskAdded().GetTask()
		p.tasks[refOf(t)] = taskText(t)
		return p.task(refOf(t), &mesos.TaskStatus{State: t.State, AgentId: t.GetAgentId()})
	case e.GetTaskUpdated() != nil:
		u := e.GetTaskUpdated()
		return p.task(taskRef{u.GetFrameworkId().GetValue(), u.GetStatus().GetTaskId().GetValue()}, u.GetStatus())
	case e.GetAgentAdded() != nil:
		a := agentOf(e.GetAgentAdded().GetAgent())
		p.hostnames[a.ID] = a.Hostname
		return eventLine{what: "ADDED", text: "agent " + withName(a.ID, a.Hostname)}
	case e.GetAgentRemoved() != nil:
		id := e.GetAgentRemoved().GetAgentId().GetValue()
		return eventLine{what: "REMOVED", text: "agent " + withName(id, p.hostnames[id])}
	case e.GetFrameworkAdded() != nil:
		return frameworkEvent("ADDED", e.GetFrameworkAdded().GetFramework().GetFrameworkInfo(), "")
	case e.GetFrameworkUpdated() != nil:
		f := e.GetFrameworkUpdated().GetFramework()
		return frameworkEvent("UPDATED", f.GetFrameworkInfo(), ": "+frameworkState(f, false))
	case e.GetFrameworkRemoved() != nil:
		return frameworkEvent("REMOVED", e.GetFrameworkRemoved().GetFrameworkInfo(), "")
	}
	return eventLine{what: e.GetType().String()}
}

func (p *eventPrinter) subscribed(s *master.Response_GetState) eventLine {
	p.tasks, p.hostnames = map[taskRef]string{}, hostnamesOf(s.GetGetAgents().GetAgents())
	for _, t := range s.GetGetTasks().GetTasks() {
		p.tasks[refOf(t)] = taskText(t)
	}
	return eventLine{"SUBSCRIBED", fmt.Sprintf("frameworks: %d, tasks: %d", len(s.GetGetFrameworks().GetFrameworks()), len(p.tasks)), p.framework}
}

func (p *eventPrinter) task(ref taskRef, s *mesos.TaskStatus) eventLine {
	text := cmp.Or(p.tasks[ref], "task "+ref.id)
	if framework.IsTerminal(s.GetState()) {
		delete(p.tasks, ref)
	}
	if host := p.hostnames[s.GetAgentId().GetValue()]; host != "" {
		text += " on " + host
	}
	if s.GetMessage() != "" {
		text += ": " + FirstLine(s.GetMessage())
	}
	return eventLine{stateText(s), text, ref.framework}
}

// stateText returns the state in a status as `mezzo ps` shows it.
func stateText(s *mesos.TaskStatus) string {
	return (&psTask{State: s.GetState().String(), Healthy: s.Healthy}).state()
}

func frameworkEvent(what string, f *mesos.FrameworkInfo, more string) eventLine {
	return eventLine{what, "framework " + withName(f.GetId().GetValue(), f.GetName()) + more, f.GetId().GetValue()}
}
