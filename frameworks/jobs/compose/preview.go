package compose

import (
	"cmp"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// GroupName returns the group that has the jobs of a project.
func GroupName(project string) string { return label(project) }

// LongPreviewName returns the group of a preview whose name another project has taken. It begins with that name, so that
// a deployer's patterns still match. It also fits into one label of a host name.
func LongPreviewName(name, project string) string {
	const stemSize = 56
	long := name + "-" + project
	if label(long) == long {
		return long
	}
	return withHash(label(long[:min(len(long), stemSize)]), long)
}

// originalOf returns Project.Original. Without Options.Name, it's COMPOSE_PROJECT_NAME that names the copy.
func originalOf(m *model, options Options) string {
	name := m.ownName
	if options.Name == "" {
		name = m.nameInFiles
	}
	return cmp.Or(options.Original, label(name), "default")
}

// previewVolume returns the name of a preview's volume. Its hash includes the project, so that a preview never finds the data
// that another project has left under the same name. A volume that 0.3.0 has created keeps its name.
func (t *translator) previewVolume(stem, path string) string {
	old := withHash(stem, path)
	if slices.ContainsFunc(t.oldVolumes, func(stored string) bool { return strings.HasSuffix(stored, old) }) { // after the team's prefix
		return old
	}
	return withHash(stem, t.result.Original+" "+path)
}

// previewNameOf returns the team's secret that the file names for previews, or "". It removes that setting from the model.
func (t *translator) previewNameOf(secret string) string {
	definition := t.model.Secrets[secret]
	settings, found := definition.Extensions[extensionKey]
	if !found {
		return ""
	}
	delete(definition.Extensions, extensionKey)
	keys, _ := settings.(map[string]any)
	name, _ := keys["preview_name"].(string)
	if name == "" || len(keys) > 1 || !bool(definition.External) {
		t.refuse(key{"secrets", secret, extensionKey}, "%s is for external secrets, and has one key, as in {preview_name: %s%s}",
			extensionKey, job.SharedWithPreviews, secret)
	}
	return name
}

// nameSecrets gives a preview its own secrets, except where the file names another. Call it before the services are translated.
func (t *translator) nameSecrets() {
	own := job.Spec{Name: t.result.Name + "/", Preview: true, PreviewOf: t.result.Original}
	for name, s := range t.model.Secrets {
		switch shared := t.previewNameOf(name); {
		case !t.preview:
		case !bool(s.External):
			s.Name = t.model.Name + "_" + name
		case own.OwnsSecret(shared):
			t.refuse(key{"secrets", name}, "%s would be deleted with the preview %s; rename one of them", shared, t.result.Name)
		default:
			s.Name = cmp.Or(shared, job.PreviewSecret(t.result.Name, t.result.Original, name))
		}
		t.model.Secrets[name] = s
	}
}

// previewDefinitions gives a preview its own volumes. Call it before the services are translated.
func (t *translator) previewDefinitions() {
	for name, v := range t.model.Volumes {
		if bool(v.External) || v.Name != t.model.Name+"_"+name || v.Driver != "" && v.Driver != job.LocalDriver {
			t.result.Replaced = append(t.result.Replaced, v.Name)
		}
		// Clear the driver too, because its options can point to the original's data even under a new volume name.
		v.Name, v.External, v.Driver, v.DriverOpts = t.volumeName(name), false, "", nil
		t.model.Volumes[name] = v
	}
}

// makePreview keeps a preview job off the original project's ports, data, backups and hosts. Call it after the service is translated.
func (s *service) makePreview() {
	s.spec.Preview, s.spec.PreviewOf = true, s.result.Original
	if s.spec.ScheduleIsOff() {
		s.inform(s.key(extensionKey, "cron"), "its schedule is off in a preview; run it with `mezzo job restart`, or set cron.in_previews")
	}
	s.previewPorts()
	for n, v := range s.task.Volumes {
		s.task.Volumes[n].Backup = nil
		if v.HostPath != "" && !v.ReadOnly {
			s.result.Replaced = append(s.result.Replaced, v.HostPath)
			s.task.Volumes[n] = job.Volume{Path: v.Path, Name: s.volumeName(v.HostPath), TeamPrefix: true}
			s.inform(s.key("volumes", v.Path), "in a preview, %s is an empty volume instead of the agent's folder", v.HostPath)
		}
	}
	if slices.Contains(s.task.Networks, "host") {
		s.refuse(s.key("network_mode"), "on its agent's network, a preview could take the original's ports; "+
			"remove network_mode, or pass --preview=false for a lasting project")
	}
	if slices.ContainsFunc(s.spec.Routes, job.Route.IsTCP) {
		s.inform(s.key(extensionKey, "route"), "a preview has no TCP routes; reach it with `mezzo forward`")
	}
	s.spec.Routes = slices.DeleteFunc(s.spec.Routes, job.Route.IsTCP)
	for n := range s.spec.Routes {
		r := &s.spec.Routes[n]
		if name, isWildcard := strings.CutPrefix(r.Host, "*."); isWildcard {
			r.Host = "*." + s.result.Name + "." + name
		} else {
			r.Host = s.result.Name + "." + name
		}
		if r.Secret != "" { // the secret's certificate is for the original host
			r.TLS, r.Secret = "", ""
		}
	}
}

// previewPorts gives up the original's port numbers. Beside a protected route, nothing is published, since that would be a way around it.
func (s *service) previewPorts() {
	protected := slices.ContainsFunc(s.spec.Routes, job.Route.IsProtected)
	if protected && len(s.task.Ports) > 0 {
		s.inform(s.key("ports"), "a preview with a protected route publishes no ports; reach them with `mezzo forward`")
	}
	for n := range s.task.Ports {
		p := &s.task.Ports[n]
		if p.Prefer, p.Keep = 0, false; protected {
			p.Private, p.HostIP = true, ""
		}
	}
}
