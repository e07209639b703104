package compose

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// claimFolders records which bind-mounted paths the service writes to. Other services that read such a path can't use a
// copy, because they would miss the writes. They must share a volume with this service instead.
func (s *service) claimFolders() {
	for n, v := range s.config.Volumes {
		switch info, err := os.Stat(v.Source); {
		case v.Type != types.VolumeTypeBind || !s.isUsers(v.Source, s.model.written[s.name].Volumes[n].Source):
		case err == nil && info.Mode().IsRegular() && s.storageFor(v.Target) == InCopy:
			s.copied = append(s.copied, v.Target)
		case !v.ReadOnly:
			source := filepath.Clean(v.Source)
			s.writers[source] = append(s.writers[source], s)
		}
	}
}

// storageFor chooses between a volume and a read-only copy for a mounted file. Call it before translate. A service with
// replicas or routes gets a copy, because a volume would pin the service to one machine and make it drop requests
// during updates. Most such files are never written to anyway.
func (s *service) storageFor(target string) Storage {
	if storage, chosen := s.storage[Mount{s.spec.Name, target}]; chosen {
		return storage
	}
	x, deploy := s.decodeExtension(extension{}), s.config.Deploy
	if s.config.GetScale() > 1 || deploy != nil && deploy.Mode == "global" || x.Autoscale != nil || len(x.Routes) > 0 {
		return InCopy
	}
	return InVolume
}

// isUsers reports whether a path refers to the user's own files, like ./data, rather than to a path on the agent, like /var/log.
func (t *translator) isUsers(source, written string) bool {
	return !filepath.IsAbs(written) && !path.IsAbs(written) || within(t.model.WorkingDir, source)
}

func within(folder, name string) bool {
	relative, err := filepath.Rel(folder, name)
	return err == nil && filepath.IsLocal(relative)
}

// shortName returns a name for a local path. The name stays the same if the project's folder moves.
func (t *translator) shortName(source, written string) string {
	if relative, err := filepath.Rel(t.model.WorkingDir, source); err == nil && within(t.model.WorkingDir, source) {
		return strings.TrimSuffix("./"+filepath.ToSlash(relative), "/.")
	}
	return path.Clean(filepath.ToSlash(written))
}

func (s *service) bind(v *types.ServiceVolumeConfig, written string, k key) {
	v.Source = filepath.Clean(v.Source)
	mustExist := v.Bind != nil && !bool(take(&v.Bind.CreateHostPath)) && s.has(k.with("bind", "create_host_path"))
	name := s.shortName(v.Source, written)
	info, err := os.Stat(v.Source)
	switch copied := slices.Contains(s.copied, v.Target); {
	case copied && !v.ReadOnly: // make the copy read-only, because writes to it would be lost when the instance ends
		s.upload(v.Source, v.Target, true)
		s.inform(k, "each instance gets a read-only copy of the file %s; to write to it, mount a folder instead", name)
	case !copied && err == nil && info.Mode().IsRegular() && len(s.writers[v.Source]) > 0 && !s.hasVolumeFor(name):
		s.fileVolume(v, name, k)
	case err == nil && info.Mode().IsRegular() && !within("/proc", v.Source) && !within("/sys", v.Source):
		s.upload(v.Source, v.Target, true)
		s.inform(k, "the file %s is copied, read-only; run the project again to send changes", name)
	case !s.isUsers(v.Source, written):
		s.hostPath(v, name, k)
	case err != nil && (mustExist || !errors.Is(err, fs.ErrNotExist)):
		s.refuse(k, "%v; create it, or correct the path", err)
	case err == nil && !info.IsDir():
		s.refuse(k, "%s is neither a file nor a folder, so it can't be sent to the cluster; use a port instead of a socket", name)
	case err == nil && len(s.writers[v.Source]) == 0:
		s.upload(v.Source, v.Target, true)
		s.inform(k, "the folder %s is copied, read-only; run the project again to send changes", name)
		s.checkOverlap(v.Source, name, k)
	default:
		s.folderVolume(v, name, k)
		s.checkOverlap(v.Source, name, k)
	}
}

func (s *service) upload(source, target string, readOnly bool) {
	if info, err := os.Lstat(source); err == nil && info.Mode()&fs.ModeSymlink != 0 {
		if resolved, err := filepath.EvalSymlinks(source); err == nil {
			source = resolved
		}
	}
	s.task.Uploads = append(s.task.Uploads, job.Upload{Source: source, Path: target, ReadOnly: readOnly, All: true})
}

func (s *service) hostPath(v *types.ServiceVolumeConfig, name string, k key) {
	switch name {
	case "/var/run/docker.sock":
		s.refuse(k, "Mezzo runs containers without Docker, so %s can't show or manage them; remove the line. "+
			"For a proxy, see docs/front-door.md. If the agents' machines also run Docker, mount /run/docker.sock", name)
	case "/etc/localtime", "/etc/timezone":
		s.warn(k, "%s has no effect, because this machine lacks the file; set TZ in environment", name)
	default:
		s.task.Volumes = append(s.task.Volumes, job.Volume{Path: v.Target, HostPath: name, ReadOnly: v.ReadOnly})
		s.inform(k, "%s is a path on the agent's machine, and must exist there; for data that the service must find again, use a named volume", name)
	}
}

// folderVolume replaces a bind-mounted folder with a named volume. It's for folders that a service writes to, or that don't exist yet.
func (s *service) folderVolume(v *types.ServiceVolumeConfig, name string, k key) {
	volume := s.addVolumeFor(v, name)
	switch entries, err := os.ReadDir(v.Source); {
	case errors.Is(err, fs.ErrNotExist):
		s.inform(k, "%s doesn't exist, so it becomes the volume %s, which keeps any files from earlier runs", name, volume.Name)
	case err != nil:
		s.refuse(k, "%v; the folder's files go into a volume, so you must be able to read them", err)
	case len(entries) == 0 && len(s.writers[v.Source]) < 2: // with several writers, even an empty folder is uploaded, to set its owner
		s.inform(k, "the empty folder %s becomes the volume %s, which keeps any files from earlier runs", name, volume.Name)
	case v.ReadOnly:
		s.seed(v) // so that the service restarts when the files change
		s.inform(k, "the folder %s becomes the volume %s, which %q fills", name, volume.Name, s.writers[v.Source][0].name)
		s.fillers = append(s.fillers, s.writers[v.Source][0])
	default:
		s.seed(v)
		s.inform(k, "the folder %s becomes the volume %s, which gets your changes file by file; add :ro if no service writes to it",
			name, volume.Name)
	}
}

// fileVolume stores a writable file in a named volume. It adds an upload even if this service mounts the file
// read-only, because the upload says which file in the volume to mount.
func (s *service) fileVolume(v *types.ServiceVolumeConfig, name string, k key) {
	volume := s.addVolumeFor(v, name)
	s.seed(v)
	if v.ReadOnly {
		s.fillers = append(s.fillers, s.writers[v.Source][0])
		return
	}
	s.inform(k, "the file %s is kept in the volume %s, which ties the service to one machine; add :ro if no service writes to it",
		name, volume.Name)
}

func (s *service) addVolumeFor(v *types.ServiceVolumeConfig, name string) job.Volume {
	volume := job.Volume{Path: v.Target, Name: s.volumeName(name), TeamPrefix: true, ReadOnly: v.ReadOnly}
	s.task.Volumes = append(s.task.Volumes, volume)
	return volume
}

// hasVolumeFor reports whether the service already mounts the volume for a path. A service can mount each volume only once.
func (s *service) hasVolumeFor(name string) bool {
	return s.task.HasVolume(func(v job.Volume) bool { return v.Name == s.volumeName(name) })
}

// seed adds the upload that fills a mount's volume.
func (s *service) seed(v *types.ServiceVolumeConfig) {
	s.upload(v.Source, v.Target, v.ReadOnly)
	u := &s.task.Uploads[len(s.task.Uploads)-1]
	u.Sync, u.Owner = true, s.ownerOf(v.Source)
}

// ownerOf chooses the owner of the files that are copied from source into a volume. Root can write to any file, so if a non-root
// service writes to the files, that service's user gets them. Otherwise, the files keep their local owner, as under Docker.
func (t *translator) ownerOf(source string) job.Owner {
	for _, writer := range t.writers[source] {
		uid, gid, _ := strings.Cut(t.model.Services[writer.name].User, ":")
		if owner := fileOwner(uid, gid); owner.Valid() && uid != "0" {
			return owner
		}
	}
	if owner := localOwner(source); owner.Valid() && owner != "0:0" {
		return owner
	}
	return ""
}

// checkOverlap warns if another service writes to a parent or subfolder of source. This service won't see those writes,
// because the other folder becomes a separate volume.
func (s *service) checkOverlap(source, name string, k key) {
	for _, folder := range sortedKeys(s.writers) {
		n := slices.IndexFunc(s.writers[folder], func(writer *service) bool { return writer != s })
		if n >= 0 && folder != source && (within(folder, source) || within(source, folder)) {
			s.warn(k, "it won't see what %q writes to %s, which overlaps %s; mount the same folder in both",
				s.writers[folder][n].name, s.shortName(folder, folder), name)
		}
	}
}
