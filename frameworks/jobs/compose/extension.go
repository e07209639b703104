package compose

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/gohcl"
	hcljson "github.com/hashicorp/hcl/v2/json"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// extensionKey is the service key for settings that Compose can't express. Docker ignores keys that start with "x-".
const extensionKey = "x-mezzo"

// extension holds the job file blocks that are allowed under extensionKey.
type extension struct {
	Routes    []job.Route    `hcl:"route,block"`
	Update    *job.Update    `hcl:"update,block"`
	Autoscale *job.Autoscale `hcl:"autoscale,block"`
	Cron      *job.Cron      `hcl:"cron,block"`
	// Backup applies to each local volume that the service writes to, except anonymous volumes.
	Backup *job.Backup `hcl:"backup,block"`
}

// decodeExtension decodes the service's x-mezzo settings, using x for the defaults.
func (s *service) decodeExtension(x extension) extension {
	settings := s.config.Extensions[extensionKey]
	if settings == nil {
		return x
	}
	// Convert the settings to JSON, so that the HCL decoder can read them like the blocks of a job file.
	text, _ := json.MarshalIndent(settings, "", "\t") // can't fail: compose-go has already encoded the settings to validate the file
	// In YAML, a list without entries is null. It must not admit everybody.
	text = bytes.ReplaceAll(text, []byte(`"allow": null`), []byte(`"allow": []`))
	file, problems := hcljson.Parse(text, extensionKey)
	if !problems.HasErrors() {
		problems = gohcl.DecodeBody(file.Body, nil, &x)
	}
	for _, problem := range problems {
		k := s.key(extensionKey).with(keyAt(string(text), problem.Subject.Start.Line)...)
		s.refuse(k, "%s: %s", k[2:], problem.Detail)
	}
	return x
}

// keyAt returns the key at a line number in tab-indented JSON.
func keyAt(text string, line int) (k key) {
	for _, l := range strings.Split(text, "\n")[:line] {
		content := strings.TrimLeft(l, "\t")
		name, _, isEntry := strings.Cut(content, `": `)
		switch depth := len(l) - len(content); {
		case depth == 0 || strings.ContainsAny(content[:1], "}]"): // a closing bracket belongs to the value that it closes
			k = k[:depth]
		case isEntry:
			k = k[:depth-1].with(name[1:])
		default: // an item of a list
			k = k[:depth-1].with("")
		}
	}
	return k
}

// extendType applies the blocks that decide what kind of job the service is. Call it before the service's other keys are translated.
func (s *service) extendType() {
	x := s.decodeExtension(extension{})
	s.spec.Autoscale, s.spec.Cron = x.Autoscale, x.Cron
	if x.Cron != nil {
		s.spec.Type = job.Batch
	}
}

// extend applies the routes and the backups of x-mezzo. Call it after ports and volumes.
func (s *service) extend() {
	x := s.decodeExtension(extension{})
	s.route(x.Routes)
	if x.Backup != nil {
		s.backUp(x.Backup)
	}
}

func (s *service) route(routes []job.Route) {
	t, k := s.task, s.key(extensionKey, "route")
	s.spec.Routes = routes
	if len(routes) == 0 {
		return
	}
	if slices.ContainsFunc(routes, func(r job.Route) bool { return r.PortIn(t) == "" }) && len(t.Ports) == 0 {
		s.refuse(k, "a route needs the port that the service listens on, as in `port: 8080`")
	}
	// A ready check holds back requests until a new instance is listening. For an unpublished port, jobfile.Complete adds the check.
	if n := t.PortIndex(routes[0].Port); n >= 0 {
		t.Ready = cmp.Or(t.Ready, &job.Check{Port: t.Ports[n].Name})
	}
	if t.KeepsPorts() && !s.preview {
		s.inform(k, "requests fail during updates, because the old instance must give up its published port first; a route needs no ports")
	}
}

func (s *service) backUp(b *job.Backup) {
	found := false
	for n, v := range s.task.Volumes {
		if v.Local() && v.Written() && !v.Anonymous {
			s.task.Volumes[n].Backup, found = b, true
		}
	}
	if !found {
		s.refuse(s.key(extensionKey, "backup"), "backup needs a named volume or a folder that the service writes to")
	}
}
