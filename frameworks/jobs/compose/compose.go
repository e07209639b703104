// Package compose translates a Compose project into jobs. It reads the project's files as Docker does, and talks to no cluster.
// Of the scheduler, it imports only package job.
//
// No key is dropped silently, because the translation takes each value that it uses out of compose-go's model. Whatever is left in the
// model afterwards gets a warning.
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
	// Files are merged in order. A single file with a standard name, such as compose.yaml, is followed by its override file.
	Files []string
	// Stdin is the content of the file "-", whose folder is the current one.
	Stdin []byte
	// Profiles are the profiles to enable. By default, they come from COMPOSE_PROFILES.
	Profiles []string
	// Name is the project's name. By default, it's COMPOSE_PROJECT_NAME, the file's `name`, or the name of its folder.
	Name string
	// Preview makes the project a copy that shares no data, ports or hosts with its original.
	Preview bool
	// EnvFiles are read instead of the project's .env.
	EnvFiles []string
	// Env has the variables for interpolation, as from os.Environ.
	Env []string
	// FixedMemory is for teams whose policies allow no memory limit above the request. Each service then gets all that it can use.
	FixedMemory bool
	// Storage says where some mounted files must be, because of what the cluster runs or allows.
	Storage map[Mount]Storage
}

// Mount is a path in a job's container.
type Mount struct{ Job, Path string }

// Storage is where a service has a mounted file that can be written to.
type Storage string

// The places for such a file.
const (
	InVolume Storage = "volume" // writes last, but the service is tied to one machine
	InCopy   Storage = "copy"   // each instance has a read-only copy
)

// Project is a translated Compose project.
type Project struct {
	// Name is the group of the jobs.
	Name string
	// Dir is the absolute path of the project's folder.
	Dir string
	// Jobs has a job NAME/SERVICE for each service. Each comes after those that it depends on. They're valid, but not normalized.
	Jobs []job.Spec
	// Inactive has the names that the jobs of the other services would have, if their profiles were enabled.
	Inactive []string
	// Replaced has the volumes and host paths that don't depend on the project's name, and for which a preview has empty volumes.
	Replaced []string
	// Secrets must be stored before the jobs run.
	Secrets []Secret
	// Notes are sorted by file and line.
	Notes []Note
}

// Secret is a secret of the team that the jobs use.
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

// Note tells the user what became of a key.
type Note struct {
	Kind Kind
	File string
	Line int // 0 if it's unknown
	Text string

	// topic is the same for all notes about one kind of difference. subject is the name of the service, volume or variable.
	topic, subject string
}

// String returns the note in the form "compose.yaml:12: warning: text".
func (n Note) String() string {
	if n.Line == 0 {
		return fmt.Sprintf("%s: %s: %s", n.File, n.Kind, n.Text)
	}
	return fmt.Sprintf("%s:%d: %s: %s", n.File, n.Line, n.Kind, n.Text)
}

// IsFile reports whether a file's name is that of a YAML file, which a Compose file is.
func IsFile(path string) bool {
	extension := strings.ToLower(filepath.Ext(path))
	return extension == ".yaml" || extension == ".yml"
}

// Load reads a project and translates it. The error lists everything that can't work, each with its line and what to do instead.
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
