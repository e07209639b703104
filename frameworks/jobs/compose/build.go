package compose

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/distribution/reference"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// build translates the `build` key. A service without that key reuses the build of the service whose image it names.
func (s *service) build() {
	owner, found := s.imageOwner()
	if !found {
		return
	}
	s.task.Build, s.config.Build, s.config.Platform = s.buildOf(owner, nil), nil, ""
	if owner.Image == "" {
		s.task.Image = job.UnbuiltImage
	}
	neverPulled := owner.PullPolicy == types.PullPolicyNever || s.config.PullPolicy == types.PullPolicyNever
	if neverPulled || owner.PullPolicy == types.PullPolicyBuild { // the image isn't in a registry
		s.task.Image, s.config.PullPolicy = job.UnbuiltImage, ""
	}
}

// imageOwner returns the service that builds this service's image.
func (s *service) imageOwner() (_ types.ServiceConfig, found bool) {
	if own := s.model.Services[s.name]; own.Build != nil {
		return own, true
	}
	for _, name := range sortedKeys(s.model.Services) {
		other := s.model.Services[name]
		if other.Build != nil && slices.Contains(s.imageNames(other), ImageName(s.task.Image)) {
			return other, true
		}
	}
	return types.ServiceConfig{}, false
}

// imageNames returns the names that Compose gives to the image that a service builds. The default name begins with the
// project's name. A file can only have that written out, so it also holds in a renamed copy, such as a preview.
func (t *translator) imageNames(owner types.ServiceConfig) (names []string) {
	written := []string{owner.Image}
	if owner.Image == "" {
		written = []string{t.model.Name + "-" + owner.Name, t.model.ownName + "-" + owner.Name}
	}
	for _, text := range slices.Concat(written, owner.Build.Tags) {
		if name := ImageName(text); name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// ImageName returns the same text for all spellings of an image's name, such as "app:latest" for "docker.io/library/app".
// It returns "" if the name is invalid.
func ImageName(text string) string {
	named, err := reference.ParseNormalizedNamed(text)
	if err != nil {
		return ""
	}
	return reference.FamiliarString(reference.TagNameOnly(named))
}

// buildOf translates a service's build. dependents are the services whose builds need this one first.
func (t *translator) buildOf(owner types.ServiceConfig, dependents []string) *job.Build {
	c, k := *owner.Build, key{"services", owner.Name, "build"}
	b := &job.Build{
		Context: t.relative(take(&c.Context)), DockerfileInline: take(&c.DockerfileInline), Target: take(&c.Target),
		Args: orNil(take(&c.Args).ToMapping()), Platform: owner.Platform,
	}
	if name := take(&c.Dockerfile); name != "Dockerfile" { // leave out the default name, so that Podman can also find a Containerfile
		b.Dockerfile = name
	}
	if platforms := take(&c.Platforms); len(platforms) == 1 { // a list of several is ignored; the default is the agents' platform
		b.Platform = cmp.Or(b.Platform, platforms[0])
	}
	hasDigest := func(name string) bool { return strings.Contains(name, "@") }
	b.Tags, c.Tags = slices.DeleteFunc(t.imageNames(owner), hasDigest), nil
	b.Options = slices.Concat(buildOptions(&c), t.buildInputs(&c, k))
	t.addContexts(b, take(&c.AdditionalContexts), k, slices.Concat(dependents, []string{owner.Name}))
	t.warnOfLeftovers(k, c)
	return b
}

// addContexts adds a build's additional contexts. compose-go has checked that each service among them has a build.
func (t *translator) addContexts(b *job.Build, contexts types.Mapping, k key, dependents []string) {
	bases := map[string]*job.Build{}
	for _, name := range sortedKeys(contexts) {
		switch other, isService := strings.CutPrefix(contexts[name], types.ServicePrefix); {
		case !isService:
			b.Options = append(b.Options, "--build-context="+name+"="+t.relative(contexts[name]))
		case slices.Contains(dependents, other):
			t.refuse(k.with("additional_contexts"), "the build of %s needs its own image; remove one of the contexts", other)
		default:
			bases[name] = t.buildOf(t.model.AllServices()[other], dependents)
			b.Bases = bases
		}
	}
}

func buildOptions(c *types.BuildConfig) (options []string) {
	add := func(name string, values ...string) {
		for _, value := range values {
			options = append(options, name+"="+value)
		}
	}
	add("--label", slices.Sorted(slices.Values(take(&c.Labels).AsList()))...)
	add("--add-host", slices.Sorted(slices.Values(take(&c.ExtraHosts).AsList(":")))...)
	add("--cache-from", take(&c.CacheFrom)...)
	add("--cache-to", take(&c.CacheTo)...)
	if c.Network != "" {
		add("--network", take(&c.Network))
	}
	if c.ShmSize > 0 {
		add("--shm-size", fmt.Sprint(int64(take(&c.ShmSize))))
	}
	if take(&c.NoCache) {
		options = append(options, "--no-cache")
	}
	if take(&c.Pull) {
		options = append(options, "--pull")
	}
	return options
}

// buildInputs returns the options for a build's secrets and SSH agents. The secrets stay on the user's machine.
func (t *translator) buildInputs(c *types.BuildConfig, k key) (options []string) {
	for _, reference := range take(&c.Secrets) {
		t.used[key{"secrets", reference.Source}.String()] = true
		switch definition, option := t.model.Secrets[reference.Source], "--secret=id="+cmp.Or(reference.Target, reference.Source); {
		case definition.File != "":
			options = append(options, option+",src="+t.relative(definition.File))
		case definition.Environment != "":
			options = append(options, option+",env="+definition.Environment)
			t.passToBuilds(definition.Environment, key{"secrets", reference.Source})
		default:
			t.refuse(k.with("secrets"), "a build can't read the external secret %s; give it a file", reference.Source)
		}
	}
	for _, agent := range take(&c.SSH) {
		options = append(options, strings.TrimSuffix("--ssh="+agent.ID+"="+t.relative(agent.Path), "="))
	}
	return options
}

// passToBuilds gives the builder one of the project's variables, which may come from .env. An unset variable is no
// error, because a Dockerfile's secrets are optional by default.
func (t *translator) passToBuilds(variable string, k key) {
	switch value, set := t.model.Environment[variable]; {
	case !set:
		t.warn(k, "the variable %s isn't set, so builds get an empty secret; set it in the environment or in .env", variable)
	case !slices.Contains(t.result.BuildEnv, variable+"="+value):
		t.result.BuildEnv = append(t.result.BuildEnv, variable+"="+value)
	}
}

// relative makes an absolute path relative to the project's folder. It doesn't change URLs.
func (t *translator) relative(path string) string {
	if relative, err := filepath.Rel(t.model.WorkingDir, path); err == nil {
		return filepath.ToSlash(relative)
	}
	return path
}
