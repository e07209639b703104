package masterapi

import (
	"cmp"
	"context"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/document"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

const scheduleField = "update_maintenance_schedule.schedule"

// maintenanceCalls is a function because a package variable's initializer would link the master into mezzo-agent.
func maintenanceCalls() []call {
	return []call{
		{kind: operator.Call_GET_MAINTENANCE_SCHEDULE, path: "/maintenance/schedule", method: http.MethodGet, list: listSchedule, document: writeSchedule},
		{kind: operator.Call_GET_MAINTENANCE_STATUS, path: "/maintenance/status", method: http.MethodGet, list: listMaintenance, document: writeMaintenance},
		{
			kind: operator.Call_UPDATE_MAINTENANCE_SCHEDULE, needs: "update_maintenance_schedule", path: "/maintenance/schedule",
			method: http.MethodPost, body: scheduleField, change: schedule(master.ReplaceSchedule),
		},
		{
			kind: operator.Call_START_MAINTENANCE, needs: "start_maintenance", path: "/machine/down",
			method: http.MethodPost, body: "start_maintenance.machines", change: maintain(master.StartMaintenance, authorizer.StartMaintenance),
		},
		{
			kind: operator.Call_STOP_MAINTENANCE, needs: "stop_maintenance", path: "/machine/up",
			method: http.MethodPost, body: "stop_maintenance.machines", change: maintain(master.StopMaintenance, authorizer.StopMaintenance),
		},
		// Mesos can only replace the whole schedule, so two operators could undo each other's changes.
		{path: "/maintenance/add", method: http.MethodPost, body: scheduleField, change: schedule(master.AddToSchedule)},
		{
			path: "/maintenance/cancel", method: http.MethodPost, body: "stop_maintenance.machines",
			change: maintain(master.CancelMaintenance, authorizer.UpdateMaintenanceSchedule),
		},
	}
}

func listSchedule(ctx context.Context, v *view.Viewer) endpoint.Part {
	return endpoint.Part{Name: "get_maintenance_schedule", Parts: []endpoint.Part{{Name: "schedule", Lists: v.MaintenanceSchedule(ctx)}}}
}

func listMaintenance(ctx context.Context, v *view.Viewer) endpoint.Part {
	return endpoint.Part{Name: "get_maintenance_status", Parts: []endpoint.Part{{Name: "status", Lists: v.MaintenanceStatus(ctx)}}}
}

func writeSchedule(ctx context.Context, doc *document.Writer, v *view.Viewer, _ url.Values) {
	endpoint.WriteLists(doc, v.MaintenanceSchedule(ctx))
}

func writeMaintenance(ctx context.Context, doc *document.Writer, v *view.Viewer, _ url.Values) {
	endpoint.WriteLists(doc, v.MaintenanceStatus(ctx))
}

// schedule returns the change for a call with a schedule.
func schedule(action master.MaintenanceAction) func(*master.State, *operator.Call) (*target, error) {
	return func(s *master.State, c *operator.Call) (*target, error) {
		l := machineList{keys: map[string]bool{}}
		for _, w := range c.GetUpdateMaintenanceSchedule().GetSchedule().GetWindows() {
			if err := l.add(w.GetMachineIds(), w.GetUnavailability()); err != nil {
				return nil, err
			}
		}
		for old := range s.Machines() {
			if action == master.ReplaceSchedule && !l.keys[old.Key()] { // leaving a machine out changes it, too
				l.objects = append(l.objects, view.MachineObject(old))
			}
		}
		if len(l.objects) == 0 {
			l.objects = []auth.Object{&auth.Machine{}} // the schedule may no longer be empty when it's replaced
		}
		return l.target(action, authorizer.UpdateMaintenanceSchedule), nil
	}
}

// maintain returns the change for a call with a list of machines.
func maintain(action master.MaintenanceAction, needs authorizer.Action) func(*master.State, *operator.Call) (*target, error) {
	return func(_ *master.State, c *operator.Call) (*target, error) {
		l, ids := machineList{keys: map[string]bool{}}, c.GetStopMaintenance().GetMachines()
		if action == master.StartMaintenance {
			ids = c.GetStartMaintenance().GetMachines()
		}
		if err := l.add(ids, nil); err != nil {
			return nil, err
		}
		return l.target(action, needs), nil
	}
}

// machineList collects the valid machines of a call.
type machineList struct {
	machines []registry.Machine
	keys     map[string]bool
	objects  []auth.Object
	bytes    int
}

// maxNames limits the names and addresses in a call, in bytes. All of them go into one entry of the registry's log.
const maxNames = 4 << 20

// add adds machines with a window, which may be nil.
func (l *machineList) add(ids []*mesos.MachineID, u *mesos.Unavailability) error {
	window := registry.Window{
		Start: u.GetStart().GetNanoseconds(), Duration: time.Duration(u.GetDuration().GetNanoseconds()), Endless: u.GetDuration() == nil,
	}
	switch {
	case len(ids) == 0:
		return endpoint.BadRequest("List of machines is empty")
	case window.Duration < 0:
		return endpoint.BadRequest("Unavailability 'duration' is negative")
	}
	for _, id := range ids {
		m, err := machineOf(id)
		l.bytes += len(m.Hostname) + len(m.IP)
		switch {
		case err != nil:
			return err
		case len(l.machines) == master.MaxMachines || l.bytes > maxNames:
			return endpoint.BadRequest("A call can have at most %d machines, with %d bytes of names", master.MaxMachines, maxNames)
		case l.keys[m.Key()]:
			return endpoint.BadRequest("%s appears more than once in the schedule", master.MachineName(&m))
		}
		m.Window, l.keys[m.Key()] = window, true
		l.machines, l.objects = append(l.machines, m), append(l.objects, view.MachineObject(&m))
	}
	return nil
}

var hostnamePattern = regexp.MustCompile(`^[\w.:-]*$`)

func machineOf(id *mesos.MachineID) (registry.Machine, error) {
	m := registry.Machine{Hostname: id.GetHostname()}
	switch ip, err := netip.ParseAddr(id.GetIp()); {
	case len(m.Hostname) > 255 || !hostnamePattern.MatchString(m.Hostname):
		return m, endpoint.BadRequest("%.300q is not a host name", m.Hostname)
	case err == nil && ip.Zone() == "":
		m.IP = ip.Unmap().String()
	case id.GetIp() != "":
		return m, endpoint.BadRequest("%.100q is not an IP address", id.GetIp())
	case m.Hostname == "":
		return m, endpoint.BadRequest("A machine needs a 'hostname' or an 'ip'")
	}
	return m, nil
}

func (l *machineList) target(action master.MaintenanceAction, needs authorizer.Action) *target {
	var names []string
	for _, m := range l.machines {
		names = append(names, cmp.Or(m.Hostname, m.IP))
	}
	var pages []view.Permission // a caller who may not do this at all costs the authorizer only the first
	for objects := range slices.Chunk(l.objects, 100) {
		pages = append(pages, view.Permission{Action: needs, Objects: objects})
	}
	machines := l.machines
	return &target{
		name: "machines " + cmp.Or(display.List(names), "(none)"), needs: pages,
		event: func(_ string, reply master.ReplyID) master.Event {
			return master.ChangeMaintenance{Action: action, Machines: machines, Reply: reply}
		},
	}
}
