package compose

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// build translates the `build` key. A service without that key reuses the build of another service that has the same image.
func (s *service) build() {
	owner := s.model.Services[s.name]
	for _, name := range sortedKeys(s.model.Services) {
		if other := s.model.Services[name]; owner.Build == nil && other.Build != nil && other.Image == s.task.Image {
			owner = other
		}
	}
	if owner.Build == nil {
		return
	}
	c, k := *owner.Build, key{"services", owner.Name, "build"}
	b := &job.Build{
		Context: s.relative(take(&c.Context)), DockerfileInline: take(&c.DockerfileInline), Target: take(&c.Target),
		Args: orNil(take(&c.Args).ToMapping()), Platform: owner.Platform,
	}
	if name := take(&c.Dockerfile); name != "Dockerfile" { // leave out the default name, so that Podman can also find a Containerfile
		b.Dockerfile = name
	}
	if platforms := take(&c.Platforms); len(platforms) == 1 { // a list of several is ignored; the default is the agents' platform
		b.Platform = cmp.Or(b.Platform, platforms[0])
	}
	b.Options = slices.Concat(buildOptions(&c), s.buildInputs(&c, k))
	s.warnOfLeftovers(k, c)
	s.task.Build, s.config.Build, s.config.Platform = b, nil, ""
	s.task.Image = cmp.Or(s.task.Image, job.UnbuiltImage)
	if owner.PullPolicy == types.PullPolicyBuild || owner.PullPolicy == types.PullPolicyNever { // the image isn't in a registry
		s.task.Image, s.config.PullPolicy = job.UnbuiltImage, ""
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

// buildInputs returns the options for a build's secrets, SSH agents and extra contexts. The secrets stay on the user's machine.
func (t *translator) buildInputs(c *types.BuildConfig, k key) (options []string) {
	for _, reference := range take(&c.Secrets) {
		t.used[key{"secrets", reference.Source}.String()] = true
		switch definition, option := t.model.Secrets[reference.Source], "--secret=id="+cmp.Or(reference.Target, reference.Source); {
		case definition.File != "":
			options = append(options, option+",src="+t.relative(definition.File))
		case definition.Environment != "":
			options = append(options, option+",env="+definition.Environment)
		default:
			t.refuse(k.with("secrets"), "a build can't read the external secret %s; give it a file", reference.Source)
		}
	}
	for _, agent := range take(&c.SSH) {
		options = append(options, strings.TrimSuffix("--ssh="+agent.ID+"="+t.relative(agent.Path), "="))
	}
	contexts := take(&c.AdditionalContexts)
	for _, name := range sortedKeys(contexts) {
		if strings.HasPrefix(contexts[name], types.ServicePrefix) {
			t.refuse(k.with("additional_contexts"), "a build can't use another service's image; make both stages of one Dockerfile")
		}
		options = append(options, "--build-context="+name+"="+t.relative(contexts[name]))
	}
	return options
}

// relative makes an absolute path relative to the project's folder. It doesn't change URLs.
func (t *translator) relative(path string) string {
	if relative, err := filepath.Rel(t.model.WorkingDir, path); err == nil {
		return filepath.ToSlash(relative)
	}
	return path
}
