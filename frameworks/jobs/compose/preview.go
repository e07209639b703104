package compose

import (
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// previewDefinitions gives a preview its own volumes and secrets. Call it before the services are translated.
func (t *translator) previewDefinitions() {
	for name, v := range t.model.Volumes {
		if bool(v.External) || v.Name != t.model.Name+"_"+name || v.Driver != "" && v.Driver != job.LocalDriver {
			t.result.Replaced = append(t.result.Replaced, v.Name)
		}
		// Clear the driver too, because its options can point to the original's data even under a new volume name.
		v.Name, v.External, v.Driver, v.DriverOpts = t.volumeName(name), false, "", nil
		t.model.Volumes[name] = v
	}
	for name, s := range t.model.Secrets {
		if !s.External {
			s.Name = t.model.Name + "_" + name
			t.model.Secrets[name] = s
		}
	}
}

// makePreview keeps a preview job off the original project's ports, data, backups and hosts. Call it after the service is translated.
func (s *service) makePreview() {
	s.spec.Preview = true
	for n := range s.task.Ports {
		s.task.Ports[n].Prefer, s.task.Ports[n].Keep = 0, false
	}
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
