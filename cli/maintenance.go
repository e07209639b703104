package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/mesosjson"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/maintenance"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// machineLine is a machine in the output of `mezzo maintenance -o json`.
type machineLine struct {
	Hostname string    `json:"hostname,omitempty"`
	IP       string    `json:"ip,omitempty"`
	State    string    `json:"state"`
	Start    time.Time `json:"start"`
	End      time.Time `json:"end,omitzero"`
	// Answers are those to the inverse offers, by framework ID.
	Answers map[string]string `json:"answers,omitempty"`
}

func newMaintenance(o *Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "maintenance", Short: "List, plan, begin and end the maintenance of machines", GroupID: "work", Args: Args(cobra.NoArgs),
		Long: `Lists the machines with planned maintenance, and whether frameworks have agreed to leave them. To empty a machine right
now, use 'mezzo agent drain' instead.`,
		Example: "  mezzo maintenance schedule web-3.example --start 2h --for 30m\n  mezzo maintenance\n" +
			"  mezzo maintenance down web-3.example\n  mezzo maintenance up web-3.example",
	}
	cmd.AddCommand(newSchedule(o))
	for _, c := range []struct{ name, path, result, short, long string }{
		{"down", "/machine/down", "is down", "Begin the maintenance of machines",
			"Takes scheduled machines down. Their agents kill their tasks and exit, and can't register until the machines are up."},
		{"up", "/machine/up", "is up; its agents can register again", "End the maintenance of machines",
			"Removes machines that are down from the schedule. Start their agents afterwards."},
		{"cancel", "/maintenance/cancel", "is no longer scheduled", "Call off planned maintenance", "Removes machines that aren't down from the schedule."},
	} {
		sub := &cobra.Command{Use: c.name + " MACHINE...", Short: c.short, Long: c.long, Example: "  mezzo maintenance " + c.name + " web-3.example 10.0.0.7"}
		cmd.AddCommand(o.changingMachines(sub, c.path, c.result, func(ids []*mesos.MachineID) ([]byte, error) { return json.Marshal(ids) }))
	}
	return o.Listing(cmd, listMaintenance)
}

func newSchedule(o *Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "schedule MACHINE...", Short: "Plan the maintenance of machines",
		Long: `Adds machines to the maintenance schedule, or moves them to another time. Frameworks see the time in offers, and are asked to
leave. The master kills nothing until you run 'mezzo maintenance down'.`,
		Example: "  mezzo maintenance schedule web-3.example --start 2h --for 30m\n  mezzo maintenance schedule 10.0.0.7 --start 2030-01-05T22:00:00Z",
	}
	start := time.Now()
	cmd.Flags().Func("start", "`TIME` as in 2030-01-05T22:00:00Z, or a duration from now (default: now)", func(text string) error {
		start, _ = time.Parse(time.RFC3339, text)
		if d, err := time.ParseDuration(text); err == nil {
			start = time.Now().Add(d)
		}
		if !time.Unix(0, start.UnixNano()).Equal(start) { // this includes the zero time
			return errors.New("use a time such as 2030-01-05T22:00:00Z, or a duration such as 2h")
		}
		return nil
	})
	lasts := cmd.Flags().Duration("for", 0, "`DURATION` of the maintenance (default: no end)")
	return o.changingMachines(cmd, "/maintenance/add", "is scheduled", func(ids []*mesos.MachineID) ([]byte, error) {
		u := &mesos.Unavailability{Start: &mesos.TimeInfo{Nanoseconds: new(start.UnixNano())}}
		if *lasts != 0 {
			u.Duration = &mesos.DurationInfo{Nanoseconds: new(lasts.Nanoseconds())}
		}
		return mesosjson.Marshal(&maintenance.Schedule{Windows: []*maintenance.Window{{MachineIds: ids, Unavailability: u}}})
	})
}

// changingMachines makes a command post a body about the machines that its arguments name, and say what has become of them.
func (o *Options) changingMachines(cmd *cobra.Command, path, result string, encode func([]*mesos.MachineID) ([]byte, error)) *cobra.Command {
	cmd.Long += "\n\nMACHINE is the full host name of its agents, or the IP address that they advertise."
	cmd.Args = Args(cobra.MinimumNArgs(1))
	cmd.RunE = o.Connected(func(cmd *cobra.Command, c *client.Client, names []string) error {
		ids, err := findMachines(cmd, c, names)
		if err != nil {
			return err
		}
		body, err := encode(ids)
		if err == nil {
			err = c.Post(cmd.Context(), path, body)
		}
		if err != nil {
			return fmt.Errorf("change the maintenance schedule: %w", err)
		}
		r := Rows{Value: ids}
		for _, name := range names {
			r.Notes = append(r.Notes, "machine "+name+" "+result)
		}
		return o.Print(cmd.OutOrStdout(), r)
	})
	return cmd
}

// findMachines returns machines as the schedule has them, which may be with both a host name and an address. It warns about new
// ones that have no agent, since that is mostly a typo.
func findMachines(cmd *cobra.Command, c *client.Client, names []string) (ids []*mesos.MachineID, err error) {
	schedule, err := c.Operator(cmd.Context(), &operator.Call{Type: operator.Call_GET_MAINTENANCE_SCHEDULE.Enum()})
	if err != nil {
		return nil, err
	}
	scheduled, registered := map[string][]*mesos.MachineID{}, map[string]bool{}
	for _, w := range schedule.GetGetMaintenanceSchedule().GetSchedule().GetWindows() {
		for _, id := range w.GetMachineIds() {
			for _, name := range slices.Compact(strings.Fields(machineKey(id))) {
				scheduled[name] = append(scheduled[name], id)
			}
		}
	}
	agents, err := c.Agents(cmd.Context())
	if err != nil {
		return nil, err
	}
	for _, a := range agents {
		host, _, _ := net.SplitHostPort(agentOf(a).Address)
		registered[host], registered[strings.ToLower(a.GetAgentInfo().GetHostname())] = true, true
	}
	for _, name := range names {
		found := scheduled[strings.ToLower(name)]
		if found == nil && !registered[strings.ToLower(name)] {
			cmd.PrintErrf("mezzo: no agent is registered on %s (see `mezzo agents`)\n", name)
		}
		switch {
		case found != nil:
			ids = append(ids, found...)
		case net.ParseIP(name) != nil:
			ids = append(ids, &mesos.MachineID{Ip: &name})
		default:
			ids = append(ids, &mesos.MachineID{Hostname: &name})
		}
	}
	return ids, nil
}

func machineKey(id *mesos.MachineID) string {
	return strings.ToLower(id.GetHostname()) + " " + id.GetIp()
}

func listMaintenance(ctx context.Context, c *client.Client, _ []string) (Rows, error) {
	var all operator.Response
	for _, kind := range []operator.Call_Type{operator.Call_GET_MAINTENANCE_SCHEDULE, operator.Call_GET_MAINTENANCE_STATUS, operator.Call_GET_FRAMEWORKS} {
		r, err := c.Operator(ctx, &operator.Call{Type: &kind})
		if err != nil {
			return Rows{}, err
		}
		proto.Merge(&all, r)
	}
	names := map[string]string{}
	for _, f := range all.GetGetFrameworks().GetFrameworks() {
		names[f.GetFrameworkInfo().GetId().GetValue()] = f.GetFrameworkInfo().GetName()
	}
	list := machineLines(all.GetGetMaintenanceSchedule().GetSchedule(), all.GetGetMaintenanceStatus().GetStatus())
	r := Rows{Header: []string{"machine", "state", "start", "duration", "frameworks"}, cut: []string{"frameworks"}, Empty: "No maintenance is planned.", Value: list}
	words := map[string]string{"ACCEPT": "agrees", "DECLINE": "declines", "UNKNOWN": "hasn't answered"}
	for _, m := range list {
		lasts, answers := "no end", []string{}
		if !m.End.IsZero() {
			lasts = m.End.Sub(m.Start).String()
		}
		for _, id := range slices.Sorted(maps.Keys(m.Answers)) {
			answers = append(answers, cmp.Or(names[id], id)+" "+words[m.Answers[id]])
		}
		r.Cells = append(r.Cells, []string{strings.TrimSpace(m.Hostname + " " + m.IP), m.State, m.Start.Format(time.RFC3339), lasts, strings.Join(answers, ", ")})
	}
	return r, nil
}

func machineLines(schedule *maintenance.Schedule, status *maintenance.ClusterStatus) []machineLine {
	list, known := []machineLine{}, map[string]machineLine{}
	for _, id := range status.GetDownMachines() {
		known[machineKey(id)] = machineLine{State: "down"}
	}
	for _, m := range status.GetDrainingMachines() {
		answers := map[string]string{}
		for _, s := range m.GetStatuses() {
			if id := s.GetFrameworkId().GetValue(); answers[id] == "" || answers[id] == "ACCEPT" { // it must agree about all agents there
				answers[id] = s.GetStatus().String()
			}
		}
		known[machineKey(m.GetId())] = machineLine{State: "scheduled", Answers: answers}
	}
	for _, w := range schedule.GetWindows() {
		for _, id := range w.GetMachineIds() {
			m := known[machineKey(id)]
			m.Hostname, m.IP, m.Start = id.GetHostname(), id.GetIp(), time.Unix(0, w.GetUnavailability().GetStart().GetNanoseconds())
			if d := w.GetUnavailability().GetDuration(); d != nil {
				m.End = m.Start.Add(time.Duration(d.GetNanoseconds()))
			}
			list = append(list, m)
		}
	}
	return list
}
