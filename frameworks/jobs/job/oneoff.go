package job

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

// TTYSize is the size of a terminal, in characters.
type TTYSize struct {
	Rows    uint16 `json:"rows"`
	Columns uint16 `json:"columns"`
}

func (s *Spec) checkOneOff(p *problems) {
	isPlain := s.Type == Batch && (*s.Count == 1 || s.Gang) && s.Cron == nil && len(s.Parameters) == 0
	p.require(!s.OneOff || isPlain, "one_off needs a plain batch job")
	p.require(!s.Leased || s.OneOff, "leased needs one_off")
	for _, t := range s.Task.AllTasks() {
		for _, v := range t.Volumes {
			// A volume's image has no digest and no sender, so a job that starts again could get files that nobody has approved.
			p.require(v.Image == "" || s.OneOff && v.ReadOnly, "volume %.40q: image needs one_off and read_only", v.Path)
			p.require(!IsClusterImage(v.Image), "volume %.40q: its image must come from a registry, not from %s", v.Path, ImageHost)
		}
	}
}

// OwnSecret returns the name of one of a one-off job's own secrets; see Submission.OwnSecrets.
func (s *Spec) OwnSecret(variable string) string { return s.Name + ":" + variable }

// SecretsFor returns the secrets that a job of the submission can use: the team's, and for a one-off job also its own.
func (s *Submission) SecretsFor(spec *Spec, team map[string][]byte) map[string][]byte {
	if !spec.OneOff || len(s.OwnSecrets) == 0 {
		return team
	}
	all := map[string][]byte{}
	maps.Copy(all, team)
	for name, value := range s.OwnSecrets {
		if strings.HasPrefix(name, spec.OwnSecret("")) {
			all[name] = append([]byte{}, value...) // not nil, since an empty value is a value
		}
	}
	return all
}

// OneOffPrefix returns how the names of a job's one-off commands begin. They're in the job's group, so short host names still resolve.
func OneOffPrefix(job string) string {
	group, name := path.Split(job)
	if len(WorkspaceKeys(name)) > 0 { // with a suffix, the name would look like another person's workspace, and be reserved
		name = "workspace"
	}
	return fmt.Sprintf("%s%.50s-once-", group, name)
}

// OneOff returns a batch job that runs a command in a copy of the version's container. If the original job is running, the
// copy mounts exclusive volumes read-only, and readOnly has their paths.
func (v *Version) OneOff(name string, command []string, running bool) (_ Spec, readOnly []string) {
	t := v.Spec.Task
	t.Command, t.Args, t.TTY, t.ImageUser = "", command, false, nil
	if t.Image != "" {
		t.ImageUser = new(v.UsesImageUser())
	}
	t.Ports, t.Expose, t.FrontDoor, t.Dispatches = nil, nil, nil, nil
	t.Health, t.Ready, t.Watch, t.ImageHealthCheck, t.ImageReady = nil, nil, nil, nil, nil
	t.Name, t.Containers, t.SharedDir = "", nil, ""
	t.MemberEnv, t.Peers, t.Persistent = nil, nil, nil
	t.PrivateNetworks = WithoutAliases(t.PrivateNetworks)
	t.FileBlocks = slices.Clone(t.FileBlocks)
	for n := range t.FileBlocks {
		t.FileBlocks[n].OnChange, t.FileBlocks[n].Signal = "", ""
	}
	readOnly = t.borrowVolumes(name, running)
	return Spec{
		Name: name, Type: Batch, Preview: v.Spec.Preview, Task: t, HostNetwork: v.Spec.HostNetwork, Affinities: v.Spec.Affinities,
		Constraints: slices.DeleteFunc(slices.Clone(v.Spec.Constraints), func(c Constraint) bool { return c.Is+c.Like+c.Unlike == "" }),
	}, readOnly
}

// borrowVolumes adapts the volumes that a one-off job copied from the original job.
func (t *Task) borrowVolumes(job string, running bool) (readOnly []string) {
	t.Volumes, t.Uploads = slices.Clone(t.Volumes), slices.Clone(t.Uploads)
	for n := range t.Volumes {
		v := &t.Volumes[n]
		v.Backup = nil
		switch {
		case v.Anonymous: // name the volume after the one-off job, so that the scheduler deletes them together
			v.Anonymous, v.Name = false, v.Name+"-"+path.Base(job)
		case running && v.Exclusive():
			v.ReadOnly, readOnly = true, append(readOnly, v.Path)
			// The volume already has the files, so drop a folder upload. Keep a single-file upload, because it names the file to mount.
			t.Uploads = slices.DeleteFunc(t.Uploads, func(u Upload) bool { return u.Path == v.Path && u.File == "" })
		}
	}
	return readOnly
}
