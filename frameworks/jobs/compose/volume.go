package compose

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func (s *service) volumes() {
	c := &s.config
	s.parameter("tmpfs", "tmpfs", take(&c.Tmpfs)...)
	for n, v := range take(&c.Volumes) {
		k := s.key("volumes", v.Target)
		switch kind := take(&v.Type); {
		case kind == types.VolumeTypeBind:
			s.bind(&v, s.model.written[s.name].Volumes[n].Source, k)
		case kind == types.VolumeTypeTmpfs:
			s.tmpfs(&v)
		case kind != types.VolumeTypeVolume:
			s.refuse(k, "a volume's type can be volume, bind or tmpfs, not %s", kind)
		case v.Volume != nil && v.Volume.Subpath != "":
			s.refuse(k, "a subpath of a volume can't be mounted; mount the whole volume, or use one for each folder")
		case v.Source == "":
			s.anonymousVolume(&v, k)
		default:
			s.namedVolume(&v)
		}
		v.Source, v.Target, v.ReadOnly = "", "", false
		s.warnOfLeftovers(k, v)
	}
	for _, from := range take(&c.VolumesFrom) {
		s.volumesFrom(from)
	}
	s.refuseRepeatedVolumes()
	s.spec.KeepImageVolumes = s.isService() && s.task.Image != ""
}

// refuseRepeatedVolumes refuses a volume that is mounted twice. Otherwise, the agent would reject the task at launch.
func (s *service) refuseRepeatedVolumes() {
	paths := map[string]string{}
	for _, v := range s.task.Volumes {
		if first, found := paths[v.Name]; found && v.Name != "" {
			s.refuse(s.key("volumes", v.Path), "the volume %s can't be mounted at both %s and %s; mount it once, or use a volume for each path",
				v.Name, first, v.Path)
		}
		paths[v.Name] = v.Path
	}
}

func (s *service) tmpfs(v *types.ServiceVolumeConfig) {
	var options []string
	t := cmp.Or(v.Tmpfs, &types.ServiceVolumeTmpfs{})
	if size := take(&t.Size); size > 0 {
		options = append(options, fmt.Sprintf("size=%d", size))
	}
	if mode := take(&t.Mode); mode != 0 {
		options = append(options, fmt.Sprintf("mode=%04o", mode))
	}
	if v.ReadOnly {
		options = append(options, "ro")
	}
	s.parameter("volumes", "tmpfs", strings.TrimSuffix(v.Target+":"+strings.Join(options, ","), ":"))
}

func (s *service) namedVolume(v *types.ServiceVolumeConfig) {
	definition, k := s.model.Volumes[v.Source], key{"volumes", v.Source}
	s.used[k.String()] = true
	volume := job.Volume{Path: v.Target, Name: definition.Name, TeamPrefix: true, ReadOnly: v.ReadOnly, Options: orNil(definition.DriverOpts)}
	if definition.Driver != job.LocalDriver {
		volume.Driver = definition.Driver
	}
	// Docker's local driver would mount this device. Ours doesn't, so the service would get an empty volume instead of its data.
	if volume.Local() && volume.Options["device"] != "" {
		s.refuse(k.with("driver_opts"), "the driver local can't mount %s; mount it on the agents and use its absolute path, "+
			"or name the driver of your network storage", volume.Options["device"])
	}
	if bool(definition.External) && volume.Local() {
		s.inform(k, "it's the cluster's volume %s, which starts empty if it doesn't exist; Docker's data isn't copied", volume.Name)
	}
	s.task.Volumes = append(s.task.Volumes, volume)
}

func (s *service) anonymousVolume(v *types.ServiceVolumeConfig, k key) {
	name := s.volumeName(s.name + v.Target)
	own := s.isService() && !s.lendsVolumes()
	s.task.Volumes = append(s.task.Volumes, job.Volume{Path: v.Target, Name: name, TeamPrefix: true, ReadOnly: v.ReadOnly, Anonymous: own})
	switch {
	case own:
	case s.count() > 1:
		s.warn(k, "all replicas share the volume %s for %s; remove the line to give each its own files", name, v.Target)
	default:
		s.inform(k, "%s is kept in the volume %s, even after `mezzo job stop --purge`", v.Target, name)
	}
}

func (s *service) isService() bool { return cmp.Or(s.spec.Type, job.Service) == job.Service }

// lendsVolumes reports whether another service mounts this service's volumes with volumes_from.
func (s *service) lendsVolumes() bool {
	for _, other := range s.model.Services {
		for _, from := range other.VolumesFrom {
			if name, _, _ := strings.Cut(from, ":"); name == s.name {
				return true
			}
		}
	}
	return false
}

// volumeName returns the volume name for a path. The hash keeps ./a/b, ./a-b and a volume named a-b from colliding.
func (t *translator) volumeName(path string) string {
	stem := t.model.Name + "_" + cmp.Or(label(path), "project")
	if t.preview {
		return t.previewVolume(stem, path)
	}
	return withHash(stem, path)
}

func withHash(stem, text string) string {
	hash := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%s-%x", stem, hash[:3])
}

// volumesFrom copies another service's mounts. That service is a dependency, so it has already been translated.
func (s *service) volumesFrom(from string) {
	name, mode, _ := strings.Cut(from, ":")
	other := s.services[name]
	if other == nil {
		s.refuse(s.key("volumes_from", from), "volumes_from can only name a service of the project; give both a named volume instead")
		return
	}
	own := job.Task{Volumes: slices.Clone(s.task.Volumes), Uploads: slices.Clone(s.task.Uploads)}
	for _, v := range other.task.Volumes {
		if v.ReadOnly = v.ReadOnly || mode == "ro"; !mounts(&own, v.Path) {
			s.task.Volumes = append(s.task.Volumes, v)
		}
	}
	for _, u := range other.task.Uploads {
		info, err := os.Stat(u.Source)
		isFile := err == nil && !info.IsDir() // a file needs its upload even if it's mounted read-only; see fileVolume
		if (u.ReadOnly || mode != "ro" || isFile) && !mounts(&own, u.Path) {
			u.ReadOnly = u.ReadOnly || mode == "ro"
			s.task.Uploads = append(s.task.Uploads, u)
		}
	}
}

func mounts(t *job.Task, path string) bool {
	return t.HasVolume(func(v job.Volume) bool { return v.Path == path }) ||
		slices.ContainsFunc(t.Uploads, func(u job.Upload) bool { return u.Path == path })
}

// shareVolumes lets several instances write to a volume, as Docker does. This works for a local volume too, because the
// scheduler puts all jobs that use the volume on one agent.
func (t *translator) shareVolumes() {
	users, writers := map[string][]string{}, map[string]int{}
	for _, s := range t.inOrder() {
		for _, v := range s.task.Volumes {
			if !slices.Contains(users[v.Name], s.name) {
				users[v.Name] = append(users[v.Name], s.name)
			}
			if v.Written() {
				writers[v.Name] += max(s.count(), 1)
			}
		}
	}
	for _, s := range t.inOrder() {
		for n, v := range s.task.Volumes {
			if v.Anonymous {
				continue
			}
			s.task.Volumes[n].Shared = v.Written() && (writers[v.Name] > 1 || s.spec.Type == job.System && !v.Local())
			if v.Local() {
				s.stayWith(v, users[v.Name])
			}
		}
	}
}

func (s *service) stayWith(v job.Volume, users []string) {
	k := s.key("volumes", v.Path)
	if s.spec.Type == job.System {
		s.inform(k, "each agent has its own volume %s", v.Name)
		return
	}
	if s.count() > 1 {
		s.constrain(job.Constraint{Attribute: "hostname", Same: true})
		s.inform(k, "its replicas run on one agent, because they share the volume %s", v.Name)
	}
	if len(users) > 1 && users[0] == s.name {
		s.inform(k, "it runs on one agent with %s, because they share the volume %s", strings.Join(users[1:], " and "), v.Name)
	}
}
