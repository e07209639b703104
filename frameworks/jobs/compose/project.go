package compose

import (
	"regexp"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// translator turns a project into jobs. It removes each value from the model as it translates it.
type translator struct {
	*report
	model       *model
	fixedMemory bool
	preview     bool
	oldVolumes  []string
	storage     map[Mount]Storage
	result      *Project
	services    map[string]*service
	// writers maps each bind-mounted path on the user's machine to the services that can write to it.
	writers map[string][]*service
	// used has the keys of the top-level volumes, secrets and configs that services use.
	used map[string]bool
}

func newTranslator(m *model, options Options, r *report) *translator {
	t := &translator{
		report: r, model: m, fixedMemory: options.FixedMemory, preview: options.Preview, storage: options.Storage,
		oldVolumes: options.StoredVolumes,
		result:     &Project{Name: label(m.Name), Original: originalOf(m, options), Dir: m.WorkingDir},
		services:   map[string]*service{}, writers: map[string][]*service{}, used: map[string]bool{},
	}
	for name, config := range m.Services {
		s := &service{translator: t, name: take(&config.Name), config: config, spec: job.Spec{Name: t.result.Name + "/" + label(name)}}
		s.task = &s.spec.Task
		t.services[name] = s
	}
	for _, name := range sortedKeys(m.DisabledServices) {
		t.result.Inactive = append(t.result.Inactive, t.result.Name+"/"+label(name))
	}
	return t
}

var notInLabel = regexp.MustCompile(`[^a-z0-9-]+`)

// label converts a name into a valid segment of a job name.
func label(name string) string {
	const longest = 63
	name = strings.TrimLeft(notInLabel.ReplaceAllString(strings.ToLower(name), "-"), "-")
	return strings.TrimRight(name[:min(len(name), longest)], "-")
}

func (t *translator) translate() *Project {
	t.checkNames()
	t.nameSecrets()
	if t.preview {
		t.previewDefinitions()
	}
	for _, s := range t.inOrder() {
		s.dependencies()
		s.claimFolders()
	}
	for _, s := range t.inOrder() {
		s.translate()
	}
	for _, s := range t.inOrder() {
		for _, filler := range s.fillers {
			s.startAfter(filler)
		}
	}
	t.shareVolumes()
	t.checkTopLevel()
	for _, s := range t.inOrder() {
		s.update()
		s.finish()
		t.result.Jobs = append(t.result.Jobs, s.spec)
	}
	return t.result
}

func (t *translator) checkNames() {
	if t.result.Name != t.model.Name {
		t.inform(key{"name"}, "the project %q becomes the group %q, because a job's name has only lowercase letters, digits and dashes",
			t.model.Name, t.result.Name)
	}
	owners := map[string]string{}
	for _, s := range t.inOrder() {
		if other, taken := owners[s.spec.Name]; taken {
			t.refuse(s.key(), "it would be the job %s, and so would %q; rename one of them", s.spec.Name, other)
		}
		owners[s.spec.Name] = s.name
	}
	switch {
	case len(t.services) > 0:
	case len(t.model.DisabledServices) > 0:
		t.refuse(key{"services"}, "every service has a profile, and none of those is enabled; choose one with --profile")
	default:
		t.refuse(key{"services"}, "the project has no services; add one below the key \"services\"")
	}
}

// inOrder returns the services sorted by name, except that each service comes after its dependencies.
func (t *translator) inOrder() (all []*service) {
	for _, name := range sortedKeys(t.services) {
		all = t.services[name].appendTo(all)
	}
	return all
}

// appendTo appends the service to list, after its dependencies. compose-go has already rejected cycles.
func (s *service) appendTo(list []*service) []*service {
	if slices.Contains(list, s) {
		return list
	}
	for _, other := range s.waitsFor {
		list = other.appendTo(list)
	}
	return append(list, s)
}

// checkTopLevel warns about the keys outside of services that have no effect.
func (t *translator) checkTopLevel() {
	if t.has(key{"version"}) {
		t.warn(key{"version"}, "version is obsolete, and has no effect")
	}
	t.checkNetworks()
	for _, name := range sortedKeys(t.model.Volumes) {
		v := t.model.Volumes[name]
		v.Name, v.External, v.Driver, v.DriverOpts = "", false, "", nil // namedVolume handles these
		t.checkDefinition(key{"volumes", name}, v)
	}
	for _, name := range sortedKeys(t.model.Secrets) {
		s := t.model.Secrets[name]
		s.Name, s.External, s.File, s.Environment, s.Content = "", false, "", "", "" // storeSecret handles these
		t.checkDefinition(key{"secrets", name}, s)
	}
	for _, name := range sortedKeys(t.model.Configs) {
		c := t.model.Configs[name]
		c.Name, c.External, c.File, c.Environment, c.Content = "", false, "", "", "" // service.configs handles these
		t.checkDefinition(key{"configs", name}, c)
	}
	rest := *t.model.Project
	rest.Name, rest.Services, rest.Networks, rest.Volumes, rest.Secrets, rest.Configs = "", nil, nil, nil, nil, nil
	t.warnOfLeftovers(nil, rest)
}

func (t *translator) checkDefinition(k key, rest any) {
	if !t.used[k.String()] {
		t.warn(k, "it has no effect, because no enabled service uses it")
		return
	}
	t.warnOfLeftovers(k, rest)
}
