package marathon

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// persistent describes a persistent volume. Each instance gets its own.
type persistent struct {
	Type        string     `json:"type"`
	Size        int        `json:"size"`
	MaxSize     int        `json:"maxSize,omitempty"`
	ProfileName string     `json:"profileName,omitempty"`
	Constraints [][]string `json:"constraints,omitempty"`
}

// volume converts p to a volume at the given sandbox path. The field argument is the JSON path for error messages.
func (p *persistent) volume(path, field string) (job.Persistent, error) {
	if p.Type != "" && !strings.EqualFold(p.Type, "root") || p.MaxSize != 0 || p.ProfileName != "" || len(p.Constraints) > 0 {
		return job.Persistent{}, invalid(field, "only the type root is supported, without maxSize, profileName and constraints")
	}
	return job.Persistent{Path: path, Size: p.Size}, nil
}

// residency has no effect, as in Marathon 1.9: an instance always waits for its agent.
type residency struct {
	RelaunchEscalationTimeoutSeconds int    `json:"relaunchEscalationTimeoutSeconds"`
	TaskLostBehavior                 string `json:"taskLostBehavior"`
}

// completeResident fills in the special defaults for an app with persistent volumes. The argument holds the app's original JSON fields.
func (d *definition) completeResident(given object) {
	if !slices.ContainsFunc(d.Container.Volumes, func(v volume) bool { return v.Persistent != nil }) {
		return
	}
	for _, v := range d.Container.Volumes {
		if p := v.Persistent; p != nil {
			p.Type = cmp.Or(strings.ToLower(p.Type), "root")
		}
	}
	if given["upgradeStrategy"] == nil {
		d.UpgradeStrategy.MinimumHealthCapacity, d.UpgradeStrategy.MaximumOverCapacity = 0.5, 0
	}
	if d.UnreachableStrategy != nil && d.UnreachableStrategy != "disabled" {
		d.warn("unreachableStrategy", "ignored, because an instance with persistent volumes waits for its agent")
	}
	d.UnreachableStrategy, d.Residency = "disabled", cmp.Or(d.Residency, &residency{})
	r := d.Residency
	r.RelaunchEscalationTimeoutSeconds, r.TaskLostBehavior = cmp.Or(r.RelaunchEscalationTimeoutSeconds, 3600), cmp.Or(r.TaskLostBehavior, "WAIT_FOREVER")
}

func (t *translation) addPersistent(v volume) {
	t.require(v.Mode == "" || v.Mode == "RW", "container/volumes/mode", "must be RW for a persistent volume")
	t.require(v.HostPath == "" && v.External == nil, "container/volumes", "a persistent volume can't have hostPath or external")
	p, err := v.Persistent.volume(v.ContainerPath, "container/volumes/persistent")
	t.task.Persistent, t.err = append(t.task.Persistent, p), cmp.Or(t.err, err)
}

// addPlacement translates acceptedResourceRoles and killSelection. role is the team's role.
func (t *translation) addPlacement(s *job.Spec, role string) {
	if slices.ContainsFunc(t.AcceptedResourceRoles, func(r string) bool { return r != "*" }) {
		s.Roles = slices.Compact(slices.Sorted(slices.Values(t.AcceptedResourceRoles)))
	}
	t.require(t.Role == "" || t.Role == "*" || t.Role == role || slices.Contains(s.Roles, t.Role), "role",
		"the team's apps run in the role %q, or in those of acceptedResourceRoles", role)
	s.KillFirst = map[string]string{"YOUNGEST_FIRST": job.Youngest, "OLDEST_FIRST": job.Oldest}[t.KillSelection]
	t.require(s.KillFirst != "", "killSelection", "must be YOUNGEST_FIRST or OLDEST_FIRST")
}

// checkPlacement checks persistent volumes and roles as a real submission would, so that a dry run fails in the same way.
func (c *call) checkPlacement(ch *change) error {
	for _, s := range ch.Jobs {
		if j := c.state.Job(s.Name); j != nil {
			if err := j.CheckPersistent(&s); err != nil {
				return err
			}
		}
	}
	return c.team.CheckRoles(c.request.Context(), ch.Jobs)
}

type localVolume struct {
	RunSpecID     string `json:"runSpecId"`
	ContainerPath string `json:"containerPath"`
	UUID          string `json:"uuid"`
	PersistenceID string `json:"persistenceId"`
}

// localVolumesOf returns an instance's persistent volumes. j can be nil.
func localVolumesOf(j *job.Job, i *job.Instance) (all []localVolume) {
	if v := launchedAs(j, i); v != nil && i.Reservation != "" {
		for _, p := range v.Spec.Task.Persistent {
			all = append(all, localVolume{"/" + i.Job, p.Path, i.Reservation[strings.LastIndex(i.Reservation, ".")+1:], p.ID(i.Reservation)})
		}
	}
	return all
}

// withSuspended returns a job's instances, followed by the ended instances that still have persistent volumes.
func (c *call) withSuspended(j *job.Job) []*job.Instance {
	all, homes, v := c.state.Instances(j.Name), c.state.Residences(j.Name), j.Current()
	if len(homes) == 0 {
		return all
	}
	used := map[string]bool{"": true}
	for _, i := range all {
		used[i.Reservation] = true
	}
	for index, h := range homes {
		if !used[h.Reservation] {
			all = append(all, &job.Instance{
				ID: h.Task, Job: j.Name, Version: v.Number, Revision: v.Revision, Index: index, Agent: h.Agent, Host: h.Host,
				Reservation: h.Reservation, Phase: job.Stopped, TaskState: "TASK_KILLED", Launched: v.Time,
			})
		}
	}
	return all
}

// addWipes makes a change delete the chosen instances' persistent volumes, if the request has wipe=true.
func (c *call) addWipes(ch *change, chosen []*job.Instance) error {
	if c.flag("wipe") && c.flag("scale") {
		return refuse(http.StatusBadRequest, "scale and wipe can't be used together")
	}
	for _, i := range chosen {
		if c.flag("wipe") && i.Reservation != "" {
			ch.Wipe = append(ch.Wipe, i.ID)
		}
	}
	return nil
}
