package job

import "cmp"

// UnbuiltImage is the placeholder image of a task whose Build hasn't run yet. Its host can't be a real registry.
const UnbuiltImage = "not-built.invalid/image"

// Build says how `mezzo job run` builds a task's image. The build uses Docker, Podman or Buildah on your machine.
type Build struct {
	// Context is the folder with the image's files, relative to the job file, or the URL of a Git repository. By default, it's ".".
	Context string `json:"context,omitempty" hcl:"context,optional"`
	// Dockerfile is the path of the Dockerfile, relative to `context`. By default, it's "Dockerfile".
	Dockerfile string `json:"dockerfile,omitempty" hcl:"dockerfile,optional"`
	// DockerfileInline is the text of a Dockerfile, in place of `dockerfile`.
	DockerfileInline string `json:"dockerfile_inline,omitempty" hcl:"dockerfile_inline,optional"`
	// Args has the values of the Dockerfile's ARG instructions.
	Args map[string]string `json:"args,omitempty" hcl:"args,optional"`
	// Target is the stage to build. By default, it's the last one.
	Target string `json:"target,omitempty" hcl:"target,optional"`
	// Platform is the platform to build for, such as "linux/arm64". By default, it's the agents' platform.
	Platform string `json:"platform,omitempty" hcl:"platform,optional"`
	// Options are further options of `docker build`, such as ["--pull", "--secret=id=npm,src=.npmrc"].
	Options []string `json:"options,omitempty" hcl:"options,optional"`
	// Tags are more names for the image on your machine. Later builds can use them in FROM.
	Tags []string `json:"tags,omitempty" hcl:"tags,optional"`
	// Bases are built first. The Dockerfile uses each by its key, as it would use a stage. Only Compose files can have them.
	Bases map[string]*Build `json:"bases,omitempty"`
}

func (s *Spec) normalizeBuilds(p *problems) {
	for _, t := range s.Task.WithBuild() {
		b := t.Build
		t.Image, b.Context = cmp.Or(t.Image, UnbuiltImage), cmp.Or(b.Context, ".")
		p.require(b.Dockerfile == "" || b.DockerfileInline == "", "a build can have dockerfile or dockerfile_inline, not both")
	}
}

// WithBuild returns every task that has a Build, looking at both t and its containers.
func (t *Task) WithBuild() (all []*Task) {
	if t.Build != nil {
		all = append(all, t)
	}
	for n := range t.Containers {
		all = append(all, t.Containers[n].Task.WithBuild()...)
	}
	return all
}
