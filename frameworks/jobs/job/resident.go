package job

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// The values of Spec.KillFirst.
const (
	Youngest = "youngest"
	Oldest   = "oldest"
)

// Persistent is a volume on reserved disk space. Each instance has its own, which lasts until it's wiped or the job is purged.
type Persistent struct {
	// Path is the folder's name in the sandbox.
	Path string `json:"path" hcl:"path,label"`
	// Size is the volume's size, in MB.
	Size int `json:"size" hcl:"size"`
}

// ID returns the persistence ID of the volume in a reservation.
func (v Persistent) ID(reservation string) string { return reservation + "#" + v.Path }

// Resident reports whether each instance has a reservation with persistent volumes.
func (t *Task) Resident() bool { return len(t.Persistent) > 0 }

// PersistentSize returns the total size of an instance's persistent volumes, in MB.
func (t *Task) PersistentSize() (size float64) {
	for _, v := range t.Persistent {
		size += float64(v.Size)
	}
	return size
}

// CheckPersistent returns an error if the new spec would change the job's persistent volumes.
func (j *Job) CheckPersistent(next *Spec) error {
	byPath := func(s *Spec) []Persistent {
		return slices.SortedFunc(slices.Values(s.Task.Persistent), func(a, b Persistent) int { return strings.Compare(a.Path, b.Path) })
	}
	if !j.Purge && !slices.Equal(byPath(&j.Current().Spec), byPath(next)) {
		return fmt.Errorf("%w %q: persistent volumes can't be added, changed or removed; create another job or app, and copy the data", ErrInvalid, j.Name)
	}
	return nil
}

// Residences returns the locations of a job's reservations, by instance index. If job is "", it returns those that are being released.
func (s *State) Residences(job string) []Home { return s.Homes[job+" "] }

// OnlyRoles returns Roles if the job is limited to reserved resources. It returns nil if the job can use unreserved resources.
func (s *Spec) OnlyRoles() []string {
	if slices.Contains(s.Roles, resource.DefaultRole) {
		return nil
	}
	return s.Roles
}

func (s *Spec) checkPlacement(p *problems) {
	const maxPath, maxSize = 100, 1e10
	p.require(s.KillFirst == "" || s.KillFirst == Youngest || s.KillFirst == Oldest, "kill_first must be %q or %q", Youngest, Oldest)
	p.require(len(s.Roles) == 0 || s.Type == Service, "only services have roles")
	p.require(max(len(s.Roles), len(s.Task.Persistent)) <= maxBlocks, "there can be at most %d roles, and as many persistent volumes", maxBlocks)
	for _, role := range s.OnlyRoles() {
		err := resource.ValidateRole(role)
		p.require(err == nil, "%v", err)
	}
	if !s.Task.Resident() {
		return
	}
	p.require(s.Type == Service && s.Update.Strategy == Rolling && !s.Rebalance, "persistent volumes need a service with rolling updates, and without rebalance")
	p.require(s.OnlyRoles() == nil, `persistent volumes are made from unreserved resources, so the roles must include "*"`)
	p.require(!s.Task.HasVolume(Volume.Local), "a task can have persistent volumes or volumes of the driver local, not both")
	taken := map[string]bool{"": true, ".": true, "..": true}
	for _, v := range s.Task.Volumes {
		taken[path.Clean(v.Path)] = true
	}
	for _, v := range s.Task.Persistent {
		p.require(!taken[v.Path] && len(v.Path) <= maxPath && !strings.ContainsFunc(v.Path, func(r rune) bool { return r < ' ' || r == '/' || r == '\\' || r == 0x7f }),
			`persistent volume %.40q: its path must be a name like "data" that no other volume has, without slashes`, v.Path)
		p.require(v.Size > 0 && float64(v.Size) <= maxSize, "persistent volume %.40q: size must be a positive number of megabytes", v.Path)
		taken[v.Path] = true
	}
}
