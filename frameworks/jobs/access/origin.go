package access

import (
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// The scheduler works out these fields of the policies' input from the stored jobs, so a client can't claim them.

// derived returns the value of such a field, or nil.
func (o *jobObject) derived(field string) any {
	s, state := &o.version.Spec, o.team.state()
	switch {
	case field == "one_off" && s.OneOff:
		return true
	case field == "one_off_of":
		return oneOffOf(state, o)
	case field == "shares_with" && slices.Contains([]string{opRun.name, opRestart.name, opRollBack.name}, o.operation):
		return o.team.sharesWith(s)
	case field == "upload":
		return o.upload
	case field == "image_senders" && o.upload == "": // an image that is about to be sent has no sender yet
		return sendersOf(state, s)
	case field == "workspace_idle" && s.IsWorkspace():
		return o.team.team.IdleLimit(s).Seconds()
	}
	return nil
}

// oneOffOf returns the name of the job that o is a one-off command of, or "". Its task must be just what `mezzo job exec-once` makes.
func oneOffOf(state *job.State, o *jobObject) string {
	s := &o.version.Spec
	if !s.OneOff {
		return ""
	}
	var named, others []*job.Job
	for _, j := range state.Jobs() {
		if strings.HasPrefix(s.Name, job.OneOffPrefix(j.Name)) {
			named = append(named, j)
		} else if !j.Spec().OneOff && j.Spec().DispatchOf == "" {
			others = append(others, j)
		}
	}
	for _, j := range append(named, others...) { // jobs often differ only in their commands, and then the name decides
		versions := j.Versions // a command may outlast a deployment
		if o.operation == opRun.name {
			versions = []*job.Version{j.Current(), state.Releases.Released(j)}
		}
		if slices.ContainsFunc(versions, func(v *job.Version) bool { return v != nil && isCopyOf(s, v) }) {
			return j.Name
		}
	}
	return ""
}

func isCopyOf(s *job.Spec, v *job.Version) bool {
	if s.Task.Image != v.Spec.Task.Image {
		return false
	}
	for _, running := range []bool{false, true} {
		want, _ := v.OneOff(s.Name, s.Task.Args, running)
		if want.DropDefaults(true); sameJSON(want.Task.WithoutDigests(), s.Task.WithoutDigests()) {
			return true
		}
	}
	return false
}

// dataUsers maps each secret and volume, as dataOf names them, to the jobs that use it.
type dataUsers map[string][]string

// dataUsersIn leaves out dispatches and one-off jobs, which only borrow. It includes purged jobs whose local volumes are left.
func dataUsersIn(state *job.State) dataUsers {
	users := dataUsers{}
	for _, j := range state.Jobs() {
		if s := j.Spec(); !s.OneOff && s.DispatchOf == "" && !s.RunsRestic() {
			for _, data := range dataOf(s) {
				users[data] = append(users[data], j.Name)
			}
		}
	}
	for key := range state.Homes {
		if name, volume, _ := strings.Cut(key, " "); volume != "" && state.Job(name) == nil {
			users[volumeData(volume)] = append(users[volumeData(volume)], name)
		}
	}
	return users
}

// sharingWith returns the other jobs that use any of a job's secrets or volumes.
func (users dataUsers) sharingWith(s *job.Spec) (names []string) {
	for _, data := range dataOf(s) {
		names = append(names, users[data]...)
	}
	return slices.DeleteFunc(distinct(names), func(name string) bool { return name == s.Name })
}

// dataOf returns a key for each secret and each named volume of a job.
func dataOf(s *job.Spec) (keys []string) {
	for _, name := range secretsOf(&s.Task) {
		keys = append(keys, "secret "+name)
	}
	for _, name := range s.VolumeNames() {
		keys = append(keys, volumeData(name))
	}
	return distinct(keys)
}

func volumeData(name string) string {
	return "volume " + job.StemOf(name)
}

// sharesWith returns the "shares_with" field for a job.
func (t *Team) sharesWith(s *job.Spec) []string {
	if len(dataOf(s)) == 0 {
		return nil
	}
	if t.dataUsers == nil {
		t.dataUsers = dataUsersIn(t.state())
	}
	return t.dataUsers.sharingWith(s)
}
