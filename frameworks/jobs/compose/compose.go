// Package compose translates a Compose project into jobs. It reads the project's files as Docker does, and never
// contacts a cluster. The only scheduler package that it imports is job.
//
// No key is dropped silently: the translation removes each value that it uses from compose-go's model, and then warns
// about whatever is left.
package compose

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Options say which project to load. They match the options of `docker compose`.
type Options struct {
	// Files are merged in order. If the only file has a standard name, such as compose.yaml, its override file is merged too.
	Files []string
	// Stdin is the content of the file "-". That file's paths are relative to the current folder.
	Stdin []byte
	// Profiles are the profiles to enable. By default, they come from COMPOSE_PROFILES.
	Profiles []string
	// Name is the project's name. By default, it's COMPOSE_PROJECT_NAME, the file's `name`, or the name of its folder.
	Name string
	// Preview makes the project a copy that shares no data, secrets, ports or hosts with its original.
	Preview bool
	// Original overrides Project.Original.
	Original string
	// StoredVolumes has the names of the volumes that the preview already has.
	StoredVolumes []string
	// EnvFiles are read instead of the project's .env.
	EnvFiles []string
	// Env has the variables for interpolation, as from os.Environ.
	Env []string
	// FixedMemory makes each service reserve its whole memory limit. It's for teams whose policies forbid a limit above the request.
	FixedMemory bool
	// Storage overrides where mounted files are stored, to match the deployed jobs or the cluster's policies.
	Storage map[Mount]Storage
}

// Mount is a path in a job's container.
type Mount struct{ Job, Path string }

// Storage says how a writable mounted file is stored.
type Storage string

// The ways to store a writable mounted file.
const (
	InVolume Storage = "volume" // writes persist, but the service is tied to one machine
	InCopy   Storage = "copy"   // each instance has a read-only copy
)

// Project is a translated Compose project.
type Project struct {
	// Name is the project's name, which is also the group of its jobs.
	Name string
	// Original is the project that a preview copies: the name that the project would have if the user hadn't given it another.
	Original string
	// Dir is the absolute path of the project's folder.
	Dir string
	// Jobs has one job per service, named NAME/SERVICE, in dependency order. The jobs are valid, but not normalized.
	Jobs []job.Spec
	// Inactive lists the job names of the services whose profiles aren't enabled.
	Inactive []string
	// Replaced lists the volumes and host paths that a preview replaces with empty volumes, to avoid sharing the original's data.
	Replaced []string
	// Secrets must be stored before the jobs run.
	Secrets []Secret
	// BuildEnv has the variables that builds read as secrets, as NAME=VALUE. They must stay on the user's machine.
	BuildEnv []string
	// Notes are sorted by file and line.
	Notes []Note
}

// Secret is a team secret that the jobs use.
type Secret struct {
	Name  string
	Value []byte
}

// Kind says how serious a Note is.
type Kind string

// The kinds of notes.
const (
	Info    Kind = "note"    // something works differently in a cluster
	Warning Kind = "warning" // something has no effect
	refusal Kind = "error"   // something can't work; Load returns it as an error
)

// Note tells the user how a key in a Compose file was handled.
type Note struct {
	Kind Kind
	File string
	Line int // 0 if it's unknown
	Text string

	// topic is the same for all similar notes, so that they can be condensed. subject names the service, volume or variable.
	topic, subject string
}

// String returns the note in the form "compose.yaml:12: warning: text".
func (n Note) String() string {
	if n.Line == 0 {
		return fmt.Sprintf("%s: %s: %s", n.File, n.Kind, n.Text)
	}
	return fmt.Sprintf("%s:%d: %s: %s", n.File, n.Line, n.Kind, n.Text)
}

// IsFile reports whether a path has a YAML extension, and so could be a Compose file.
func IsFile(path string) bool {
	extension := strings.ToLower(filepath.Ext(path))
	return extension == ".yaml" || extension == ".yml"
}

// Load reads a project and translates it. The error lists every unsupported setting, each with its line and what to do instead.
func Load(ctx context.Context, options Options) (*Project, error) {
	files, err := readSources(options.Files, options.Stdin)
	if err != nil {
		return nil, err
	}
	r := &report{sources: files}
	model, err := load(ctx, options, r)
	if err != nil {
		return nil, err
	}
	project := newTranslator(model, options, r).translate()
	if project.Notes, err = r.finish(); err != nil {
		return nil, err
	}
	return project, nil
}
