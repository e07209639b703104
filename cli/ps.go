package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/sdk/framework"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// psTask is a task in the output of `mezzo ps -o json`.
type psTask struct {
	ID        string    `json:"id"`
	Name      string    `json:"name"`
	Framework string    `json:"framework"`
	Role      string    `json:"role"`
	Owner     string    `json:"owner,omitempty"`
	Agent     string    `json:"agent"`
	Hostname  string    `json:"hostname,omitempty"`
	State     string    `json:"state"`
	Healthy   *bool     `json:"healthy,omitempty"`
	Message   string    `json:"message,omitempty"`
	CPUs      float64   `json:"cpus"`
	Mem       float64   `json:"mem"`
	Since     time.Time `json:"since"`
}

func newPs(o *Options) *cobra.Command {
	all, orphans, mine := false, false, false
	cmd := &cobra.Command{
		Use: "ps", Short: "List tasks", GroupID: "work", Args: Args(cobra.NoArgs),
		Long: "Lists the tasks that haven't ended. Other commands accept a task's name, its ID, or the beginning of its ID.",
		Example: "  mezzo ps\n  mezzo ps --all          # include tasks that have ended, and why\n" +
			"  mezzo ps -o wide        # full IDs, CPUs, memory and owners\n" +
			"  mezzo ps --watch\n  mezzo ps -o json | jq -r '.[] | select(.state == \"TASK_RUNNING\") | .id'",
	}
	cmd.Flags().BoolVarP(&all, "all", "a", false, "include tasks that have ended")
	cmd.Flags().BoolVar(&orphans, "orphans", false, "list the tasks that belong to no framework instead")
	cmd.Flags().BoolVar(&mine, "mine", false, "list only the tasks of the jobs that you have started")
	return o.Listing(cmd, func(ctx context.Context, c *client.Client, _ []string) (Rows, error) {
		if orphans {
			return orphanRows(ctx, c)
		}
		tasks, agents, err := tasksAndAgents(ctx, c)
		listed := tasks.All()
		if mine && err == nil {
			var me client.Identity
			me, err = c.Identity(ctx)
			listed = slices.DeleteFunc(listed, func(t *mesos.Task) bool { return ownerOf(t) != me.Principal })
		}
		return psRows(listed, agents, all), err
	})
}

// ownerOf returns who has started a task's job, or "".
func ownerOf(t *mesos.Task) string {
	for _, l := range t.GetLabels().GetLabels() {
		if l.GetKey() == team.OwnerLabel {
			return l.GetValue()
		}
	}
	return ""
}

// tasksAndAgents reads both lists at the same time.
func tasksAndAgents(ctx context.Context, c *client.Client) (tasks client.Tasks, agents *master.Response_GetAgents, err error) {
	var both errgroup.Group
	both.Go(func() (err error) { tasks, err = c.Tasks(ctx); return err })
	both.Go(func() error {
		r, err := c.Operator(ctx, &master.Call{Type: master.Call_GET_AGENTS.Enum()})
		agents = r.GetGetAgents()
		return err
	})
	err = both.Wait()
	return tasks, agents, err
}

// hostnamesOf returns the host names of agents by their IDs.
func hostnamesOf(agents []*master.Response_GetAgents_Agent) map[string]string {
	hostnames := map[string]string{}
	for _, a := range agents {
		hostnames[a.GetAgentInfo().GetId().GetValue()] = a.GetAgentInfo().GetHostname()
	}
	return hostnames
}

func psRows(tasks []*mesos.Task, agents *master.Response_GetAgents, all bool) Rows {
	hostnames, agentIDs := hostnamesOf(agents.GetAgents()), make([]string, 0, len(tasks))
	list, ids := make([]psTask, 0, len(tasks)), make([]string, 0, len(tasks))
	for _, t := range tasks {
		ids, agentIDs = append(ids, t.GetTaskId().GetValue()), append(agentIDs, t.GetAgentId().GetValue())
		if all || !framework.IsTerminal(t.GetState()) {
			p := psOf(t)
			p.Hostname = hostnames[p.Agent]
			list = append(list, p)
		}
	}
	slices.SortFunc(list, func(a, b psTask) int {
		return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.ID, b.ID), cmp.Compare(a.Framework, b.Framework))
	})
	short, shortAgent := shortIDs(ids), shortIDs(agentIDs)
	r := Rows{
		Header: []string{
			"id", "name", "role", "state", "agent", "age", "message", "cpus", "mem (MB)", "task id", "framework id", "agent id", "owner",
		},
		Details: 6, cut: []string{"name", "role", "agent", "message"}, Empty: "No tasks are running that you may see.", Value: list,
	}
	if all {
		r.Empty = "No tasks that you may see."
	}
	if n := len(agents.GetRecoveredAgents()); n > 0 {
		r.Empty = ""
		r.Notes = []string{fmt.Sprintf("Tasks may be missing: the leader is still waiting for %d of %d agents.", n, n+len(agents.GetAgents()))}
	}
	for _, t := range list {
		r.Cells = append(r.Cells, []string{
			short[t.ID], t.Name, t.Role, t.state(), cmp.Or(t.Hostname, shortAgent[t.Agent]), Age(t.Since),
			FirstLine(t.Message), client.Amount(t.CPUs), client.Amount(t.Mem), t.ID, t.Framework, t.Agent, t.Owner,
		})
	}
	return r
}

// state returns the task's state, with its health if that's known.
func (t *psTask) state() string {
	state := strings.TrimPrefix(t.State, "TASK_")
	switch {
	case t.Healthy == nil:
		return state
	case *t.Healthy:
		return state + " (healthy)"
	}
	return state + " (unhealthy)"
}

func psOf(t *mesos.Task) psTask {
	amounts := scalars(t.GetResources())
	p := psTask{
		ID: t.GetTaskId().GetValue(), Name: t.GetName(), Framework: t.GetFrameworkId().GetValue(),
		Agent: t.GetAgentId().GetValue(), State: t.GetState().String(), CPUs: amounts["cpus"], Mem: amounts["mem"], Owner: ownerOf(t),
	}
	for _, r := range t.GetResources() {
		p.Role = cmp.Or(p.Role, r.GetAllocationInfo().GetRole())
	}
	if s := t.GetStatuses(); len(s) > 0 {
		last := s[len(s)-1]
		p.Message, p.Healthy = last.GetMessage(), last.Healthy
		// The results of checks replace the first TASK_RUNNING, but don't make the task younger.
		if last.GetState() == mesos.TaskState_TASK_RUNNING && (last.Healthy != nil || last.CheckStatus != nil) {
			last = s[0]
		}
		p.Since = time.UnixMicro(int64(last.GetTimestamp() * 1e6)).UTC()
	}
	return p
}
