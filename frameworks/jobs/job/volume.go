package job

import (
	"cmp"
	"encoding/base64"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Volume is a mount at Path. Its source is either a path on the host or a driver's named volume.
type Volume struct {
	Path string `json:"path" hcl:"path,label"`
	// HostPath is a file or folder of the agent's machine. Set this or `name`.
	HostPath string `json:"host_path,omitempty" hcl:"host_path,optional"`
	// Name is the name of a driver's volume.
	Name string `json:"name,omitempty" hcl:"name,optional"`
	// Image replaces `host_path` and `name` in a one-off job: the volume has that image's files. `mezzo run --image-volume` sets it.
	Image string `json:"image,omitempty"`
	// TeamPrefix adds the team's required volume prefix to `name`, so that the same job file works for every team.
	TeamPrefix bool `json:"team_prefix,omitempty" hcl:"team_prefix,optional"`
	// Driver is the volume's driver. By default, it's "local", whose volumes are on the agents' disks.
	Driver string `json:"driver,omitempty" hcl:"driver,optional"`
	// Options are options for the driver.
	Options map[string]string `json:"options,omitempty" hcl:"options,optional"`
	// ReadOnly mounts the volume read-only.
	ReadOnly bool `json:"read_only,omitempty" hcl:"read_only,optional"`
	// Size sets the driver's "size" option. A local volume's size needs a unit, as in "20GiB". Raise the size to grow a local volume.
	Size string `json:"size,omitempty" hcl:"size,optional"`
	// Shared lets several instances write to the volume at once, if they all set it. Most databases get corrupted by concurrent writers.
	Shared bool `json:"shared,omitempty" hcl:"shared,optional"`
	// Anonymous gives each instance of a service its own local volume, like an unnamed volume in Docker. `mezzo job stop
	// --purge` deletes the volume. An update that doesn't mention the volume keeps it.
	Anonymous bool `json:"anonymous,omitempty" hcl:"anonymous,optional"`
	// Backup makes backups of a local volume.
	Backup *Backup `json:"backup,omitempty" hcl:"backup,block"`
}

// LocalDriver is the default driver. Its volumes are on the agents' disks, so one name means a different volume on each agent.
const LocalDriver = "local"

// DriverName returns the driver of a named volume.
func (v Volume) DriverName() string { return cmp.Or(v.Driver, LocalDriver) }

// Local reports whether v is a named volume that uses LocalDriver.
func (v Volume) Local() bool { return v.Name != "" && v.DriverName() == LocalDriver }

// Written reports whether v is a named volume that the task can write to.
func (v Volume) Written() bool { return v.Name != "" && !v.ReadOnly }

// Exclusive reports whether the task must be the volume's only writer.
func (v Volume) Exclusive() bool { return v.Written() && !v.Shared }

// HasVolume reports whether any of the task's volumes matches.
func (t *Task) HasVolume(match func(Volume) bool) bool { return slices.ContainsFunc(t.Volumes, match) }

// maxVolumeName is the longest volume name that agents accept, in bytes.
const maxVolumeName = 1024

// MaxVolumes is how many volumes a task can have.
const MaxVolumes = maxBlocks

// ImageVolumesLabel is the status label in which an agent reports an image's VOLUME paths; see package jobproto.
const ImageVolumesLabel = "mezzo.image_volumes"

// KeepsImageVolumes reports whether the scheduler adds a volume for each VOLUME of the job's image.
func (s *Spec) KeepsImageVolumes() bool { return s.KeepImageVolumes && s.ImageVolumePrefix != "" }

// Mounts reports whether the task has a volume, an upload or a tmpfs at a path.
func (t *Task) Mounts(at string) bool {
	same := func(p string) bool { return path.Clean(p) == path.Clean(at) }
	isTmpfs := func(parameter string) bool {
		value, found := strings.CutPrefix(parameter, "tmpfs=")
		p, _, _ := strings.Cut(value, ":")
		return found && same(p)
	}
	return t.HasVolume(func(v Volume) bool { return same(v.Path) }) || slices.ContainsFunc(t.DockerParameters, isTmpfs) ||
		slices.ContainsFunc(t.Uploads, func(u Upload) bool { return same(u.Path) })
}

func (s *Spec) checkAnonymous(p *problems) {
	anonymous := s.Task.HasVolume(func(v Volume) bool { return v.Anonymous })
	p.require(s.Type == Service || !anonymous && !s.KeepImageVolumes, "only services can have anonymous volumes and keep_image_volumes")
	p.require(!s.KeepImageVolumes || s.Task.Image != "" && len(s.Task.Containers) == 0, "keep_image_volumes needs a single task with an image")
}

// localSize requires a unit, because the driver would read a bare number as bytes, while mem and disk are in megabytes.
var localSize = regexp.MustCompile(`^(?i)[0-9]{1,12} ?[KMGT](i?B)?$`)

func (v Volume) check(p *problems) {
	p.require(v.Path != "" && countTrue(v.HostPath != "", v.Name != "", v.Image != "") == 1,
		"volume %.40q needs either host_path or name", v.Path)
	p.require(v.Name != "" || v.Size == "" && !v.Shared, "volume %.40q: size and shared need a name", v.Path)
	p.require(!v.Anonymous || v.Local() && !v.Shared, "volume %.40q: an anonymous volume needs a name, and can't have a driver or be shared", v.Path)
	_, index := SplitVolumeName(v.Name)
	p.require(index < 0, "volume %.40q: names that end in %sNUMBER are those of anonymous volumes", v.Path, anonymousMark)
	if v.Backup != nil {
		v.Backup.check(p, v)
	}
	if v.Size != "" {
		p.require(v.Options["size"] == "", "volume %.40q has a size, and also the option size", v.Path)
		p.require(!v.Local() || localSize.MatchString(v.Size), `volume %.40q: size must be like "500MB" or "20GiB", not %.40q`, v.Path, v.Size)
	}
}

// Sharing says who may write to a job's volumes that aren't declared shared. It exists because any instance could write
// to such volumes before store format 4, and older jobs may still depend on that. Even in those jobs, an instance never
// shares a volume with the instance that it replaces.
type Sharing struct {
	// Peers lets the job's instances share volumes with each other. The Jobs field lets them share with other jobs that also set it.
	Peers bool `json:"peers,omitempty"`
	Jobs  bool `json:"jobs,omitempty"`
}

// Shares returns the version's Sharing.
func (v *Version) Shares() Sharing {
	if v.Sharing == nil {
		return Sharing{Peers: *v.Spec.Count > 1 || v.Spec.Type == System, Jobs: true}
	}
	return *v.Sharing
}

// Shares returns the volume sharing rules that the job's next version inherits from the latest version. It skips versions
// that have a count of 0 and no Sharing field, because the rules would be wrongly inferred from that count.
func (j *Job) Shares() Sharing {
	for _, v := range slices.Backward(j.Versions) {
		if v.Sharing != nil || *v.Spec.Count > 0 {
			return v.Shares()
		}
	}
	return j.Current().Shares()
}

// Home is the agent that holds an instance's local volume. Host and Port identify the agent if its ID changes. Port is 0 if unknown.
type Home struct {
	Agent string `json:"agent,omitempty"`
	Host  string `json:"host,omitempty"`
	Port  int    `json:"port,omitempty"`
	// First identifies the first instance that was launched with the volume. It's cleared when a second instance is launched.
	First string `json:"first,omitempty"`

	// The remaining fields are only for persistent volumes. Reservation is the ID of the volumes' reservation, and Role
	// is the role that holds the reservation. Task is the ID of the latest instance.
	Reservation string `json:"reservation,omitempty"`
	Role        string `json:"role,omitempty"`
	Task        string `json:"task,omitempty"`
	// Used is set once an instance has run, which means that the volumes may hold data.
	Used bool `json:"used,omitempty"`
}

// Home returns the instance's agent.
func (i *Instance) Home() Home { return Home{Agent: i.Agent, Host: i.Host, Port: i.AgentPort} }

// FileModeLabel is the prefix of the label that tells the agent a file's Mode. The file's path follows the prefix.
const FileModeLabel = "file_mode:"

// Mode is the permissions of a file in octal, such as "0644".
type Mode string

// ReadableMode is the default mode for a task's files, so that an entrypoint can still read them after it drops root.
const ReadableMode Mode = "0444"

// FileMode returns the default mode for files, or "" for the agent's default of 0400. Jobs created in store format 3 keep 0400, because
// their files may be private keys, which programs reject if others can read them. If such a job opts in to running as the
// image's user, it gets ReadableMode.
func (v *Version) FileMode() Mode {
	if v.ImageDefaults || v.UsesImageUser() {
		return ReadableMode
	}
	return ""
}

func (m Mode) check(p *problems, path string) {
	bits, err := strconv.ParseUint(string(m), 8, 9)
	p.require(m == "" || err == nil && bits != 0 && len(m) <= len(ReadableMode),
		`file %.40q: mode must be an octal number from "0001" to "0777", not %.40q`, path, m)
}

// Owner is a file's user and group in the container, as in "1000:1000".
type Owner string

// Valid reports whether o is a UID and a GID that are both in a container's range, 0 to 65535.
func (o Owner) Valid() bool {
	user, group, _ := strings.Cut(string(o), ":")
	_, uidErr := strconv.ParseUint(user, 10, 16)
	_, gidErr := strconv.ParseUint(group, 10, 16)
	return uidErr == nil && gidErr == nil
}

func (o Owner) check(p *problems, t *Task, path string) {
	p.require(o == "" || o.Valid(), `file %.40q: owner must be two numbers up to 65535, as in "1000:1000", not %.40q`, path, o)
	p.require(o == "" || t.Image != "" && strings.HasPrefix(path, "/"), "file %.40q: owner needs an image and an absolute path", path)
}

// Owners returns the explicit owners of the task's secrets, files and uploads, by path.
func (t *Task) Owners() map[string]Owner {
	all := map[string]Owner{}
	for _, s := range t.Secrets {
		all[path.Clean(s.File)] = s.Owner
	}
	for _, f := range t.FileBlocks {
		all[path.Clean(f.Path)] = f.Owner
	}
	for _, u := range t.Uploads {
		all[path.Clean(u.Path)] = u.Owner
	}
	maps.DeleteFunc(all, func(_ string, o Owner) bool { return o == "" })
	return all
}

// Bytes returns a valid file's content, whether it's text or not.
func (f File) Bytes() []byte {
	if f.Base64 == "" {
		return []byte(f.Content)
	}
	data, _ := base64.StdEncoding.DecodeString(f.Base64)
	return data
}

// AllFiles returns the files of both Files and FileBlocks.
func (t *Task) AllFiles() []File {
	all := slices.Clone(t.FileBlocks)
	for path, content := range t.Files {
		all = append(all, File{Path: path, Content: content})
	}
	slices.SortStableFunc(all, func(a, b File) int { return cmp.Compare(a.Path, b.Path) })
	return all
}

func (t *Task) checkMounts(p *problems) {
	for _, v := range t.Volumes {
		v.check(p)
	}
	for _, s := range t.Secrets {
		p.require(s.Mode == "" || s.File != "", "secret %.40q: mode needs file", s.Name)
		s.Mode.check(p, s.File)
		s.Owner.check(p, t, s.File)
	}
	files := t.AllFiles()
	for n, f := range files {
		p.require(n == 0 || files[n-1].Path != f.Path, "file %.40q appears twice", f.Path)
		_, err := base64.StdEncoding.DecodeString(f.Base64)
		p.require(err == nil, "file %.40q: content_base64: %v", f.Path, err)
		p.require(f.Base64 == "" || f.Content == "" && !f.Template, "file %.40q: with content_base64, it can't have content or be a template", f.Path)
		f.Mode.check(p, f.Path)
		f.Owner.check(p, t, f.Path)
		p.require(f.Owner == "" || !f.Template, "file %.40q: a template can't have an owner", f.Path)
	}
}
