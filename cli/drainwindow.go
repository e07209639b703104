package cli

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/evacuate"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/mesosjson"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/maintenance"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// Release 0.1.0's masters and job schedulers don't support drain notices. For them, a drain adds a window to the maintenance schedule.

// scheduled returns the maintenance window that a drain added for the agent's machine. The planned result reports
// whether the machine has any other maintenance window.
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

// addWindow adds a window to the maintenance schedule, and deactivates the agent.
func (e *evacuation) addWindow(ctx context.Context, timeout time.Duration) error {
	window := &maintenance.Window{MachineIds: e.machines(), Unavailability: evacuate.Window(time.Now(), timeout)}
	body, err := mesosjson.Marshal(&maintenance.Schedule{Windows: []*maintenance.Window{window}})
	if err != nil {
		return err
	}
	if err := e.client.Post(ctx, "/maintenance/add", body); err != nil || e.deactivated {
		return err
	}
	_, err = e.client.Operator(ctx, &operator.Call{
		Type: operator.Call_DEACTIVATE_AGENT.Enum(), DeactivateAgent: &operator.Call_DeactivateAgent{AgentId: &mesos.AgentID{Value: &e.id}},
	})
	return err
}

// removeWindow removes a drain's window from the schedule, even if ctx has ended. It reports whether there was one.
func (e *evacuation) removeWindow(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	window, _, _ := e.scheduled(ctx) // on error, the next drain or reactivation removes the window
	if window == nil {
		return false
	}
	body, _ := json.Marshal(e.machines())
	// A 400 status means that the window is already gone.
	if err := e.client.Post(ctx, "/maintenance/cancel", body); err != nil && !leader.IsStatus(err, http.StatusBadRequest) {
		e.say("cannot remove the drain from the maintenance schedule (run `mezzo maintenance cancel %s`): %v", e.host, err)
	}
	return true
}
