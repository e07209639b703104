package command

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/compose"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/jobfile"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

const (
	stdin = "-"
	// maxSource keeps a wrong file, such as /dev/zero, from exhausting memory. Each file format also has its own size limit.
	maxSource = 16 << 20
)

const sourceHelp = `FILE is a job file, jobs in JSON, or a Compose file. The file - is stdin, and a folder means its
Compose file. Several Compose files are merged, as by docker compose -f.`

// source has the flags that say how to read jobs from the user's files.
type source struct {
	values   settings
	compose  compose.Options
	allNotes bool
	// deniesLimits reports whether the cluster's policies reject the project for having memory limits above its
	// requests. If they do, the project needs Options.FixedMemory. The field is nil for offline commands.
	deniesLimits func(context.Context, *loaded) bool
	// app is used to ask the cluster whether a project is a preview. It's nil for offline commands.
	app     *app
	preview *pflag.Flag
}

type loaded struct {
	// Jobs holds the job specs, which have already been normalized.
	Jobs []job.Spec
	// Dir is the base folder for relative upload sources.
	Dir string
	// Project is nil unless the files are Compose files.
	Project *compose.Project
}

func (s *source) addFlags(c *cobra.Command) *cobra.Command {
	f := c.Flags()
	f.StringVarP(&s.compose.Name, "project-name", "p", "", "`NAME` of the Compose project (env COMPOSE_PROJECT_NAME) (default: the file's name key, or its folder)")
	f.StringArrayVar(&s.compose.Profiles, "profile", nil, "enable the Compose profile `NAME`; can be repeated (env COMPOSE_PROFILES)")
	f.StringArrayVar(&s.compose.EnvFiles, "env-file", nil, "read a Compose file's variables from `FILE`, instead of .env; can be repeated")
	f.BoolVar(&s.compose.FixedMemory, "fixed-memory", false, "give each Compose service all the memory that it may use, for teams whose policies allow no higher limits")
	f.BoolVar(&s.compose.Preview, "preview", false,
		"make the Compose project a copy with its own volumes, secrets, ports and hosts "+
			"(default: if --project-name is new, and the original exists)")
	s.preview = f.Lookup("preview")
	f.BoolVar(&s.allNotes, "all-notes", false, "print every note about a Compose file, instead of one for each kind of difference")
	return s.values.addFileFlags(c)
}

func (s *source) load(ctx context.Context, paths []string) (*loaded, error) {
	files := make([]*input, len(paths))
	for n, path := range paths {
		var err error
		if files[n], err = readInput(path); err != nil {
			return nil, err
		}
	}
	if len(files) > 1 {
		return s.loadCompose(ctx, files)
	}
	// A job file can have any name, and can embed other formats. So try other formats only if the file doesn't parse as a job file.
	file := files[0]
	jobs, err := file.jobs(s.values)
	if err != nil {
		switch kind := file.kind(); kind {
		case composeFile:
			return s.loadCompose(ctx, files)
		case jsonFile:
			jobs, err = file.jobsInJSON()
		default:
			err = cmp.Or(kind.refusal(file.name()), err)
		}
	}
	if err != nil {
		return nil, err
	}
	if o := s.compose; o.Name != "" || len(o.Profiles)+len(o.EnvFiles) > 0 || o.FixedMemory || o.Preview {
		return nil, fmt.Errorf("--project-name, --preview, --profile, --env-file and --fixed-memory are for Compose files, and %s isn't one",
			file.name())
	}
	if file.regular {
		omitJobFile(jobs, file.path)
	}
	return &loaded{Jobs: jobs, Dir: filepath.Dir(file.path)}, nil
}

// loadCompose translates a Compose project into jobs, and prints the translator's notes for the user.
func (s *source) loadCompose(ctx context.Context, files []*input) (*loaded, error) {
	options := s.compose
	options.Env = os.Environ()
	for _, file := range files {
		if kind := file.kind(); kind != composeFile {
			return nil, cmp.Or(kind.refusal(file.name()), fmt.Errorf("%s isn't a Compose file, and only those can be combined; name one file at a time", file.name()))
		}
		switch {
		case file.regular:
			options.Files = append(options.Files, file.path)
		case options.Stdin == nil:
			options.Files, options.Stdin = append(options.Files, stdin), file.content
		default:
			return nil, errors.New("only one Compose file can come from stdin or a pipe")
		}
	}
	if len(s.values.Values)+len(s.values.Files) > 0 {
		return nil, errors.New("--set, --var and --var-file are for job files; a Compose file takes its variables from the environment, .env or --env-file")
	}
	l, err := translate(ctx, options)
	if mayGuess := options.Name != "" && !s.preview.Changed; err == nil && s.app != nil && (mayGuess || options.Preview) {
		l, err = s.app.placePreview(ctx, &options, l, mayGuess)
	}
	if err == nil && s.app != nil {
		if options.Storage = s.app.fileStorage(ctx, l); len(options.Storage) > 0 {
			l, err = translate(ctx, options)
		}
	}
	if err == nil && !options.FixedMemory && s.deniesLimits != nil && s.deniesLimits(ctx, l) {
		options.FixedMemory = true
		l, err = translate(ctx, options)
	}
	if err != nil {
		return nil, err
	}
	notes := l.Project.Notes
	if !s.allNotes {
		notes = compose.Condense(notes)
	}
	for _, note := range notes {
		warn("%s", note)
	}
	if options.Preview {
		warn("note: %s is a preview, with its own volumes, secrets, ports and hosts, and no backups; "+
			"for a lasting project, pass --preview=false.\n"+
			"To remove it with its data: mezzo job stop --purge --volumes %[1]s/", l.Project.Name)
	}
	return l, nil
}

func translate(ctx context.Context, options compose.Options) (*loaded, error) {
	project, err := compose.Load(ctx, options)
	if err != nil {
		return nil, err
	}
	if len(project.Jobs) == 0 {
		return nil, errors.New("the project has no services to run; if they have profiles, choose one with --profile")
	}
	for n := range project.Jobs {
		makeRelative(project.Jobs[n].Task.Uploads, project.Dir)
		if err := jobfile.Complete(&project.Jobs[n]); err != nil {
			return nil, err
		}
	}
	return &loaded{Jobs: project.Jobs, Dir: project.Dir, Project: project}, nil
}

// makeRelative makes upload sources relative to dir. With absolute paths, deploying from another checkout would change
// the job and replace its instances.
func makeRelative(uploads []job.Upload, dir string) {
	for n, u := range uploads {
		if relative, err := filepath.Rel(dir, u.Source); err == nil {
			uploads[n].Source = filepath.ToSlash(relative)
		}
	}
}

func (l *loaded) submission() job.Submission {
	s := job.Submission{Jobs: l.Jobs}
	if l.Project != nil {
		s.Secrets = map[string][]byte{}
		for _, secret := range l.Project.Secrets {
			s.Secrets[secret.Name] = secret.Value
		}
	}
	return s
}

type input struct {
	path    string
	content []byte
	// regular is set if the file can be read again, unlike a pipe.
	regular bool
}

func readInput(path string) (*input, error) {
	if path == stdin {
		return readOpened(path, os.Stdin)
	}
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return readFolder(path)
	}
	r, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return readOpened(path, r)
}

func readOpened(path string, r *os.File) (*input, error) {
	info, err := r.Stat()
	file := &input{path: path, regular: path != stdin && err == nil && info.Mode().IsRegular()}
	if file.content, err = jobfile.ReadAtMost(textfile.NewReader(r), maxSource); err != nil {
		return nil, fmt.Errorf("read %s: %w", file.name(), err)
	}
	return file, nil
}

// readFolder reads the file that Docker Compose would choose.
func readFolder(dir string) (*input, error) {
	for _, name := range []string{"compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"} {
		if info, err := os.Stat(filepath.Join(dir, name)); err == nil && !info.IsDir() {
			return readInput(filepath.Join(dir, name))
		}
	}
	return nil, fmt.Errorf("%s is a directory without a compose.yaml; name a job file or a Compose file", dir)
}

func (in *input) name() string {
	if in.path == stdin {
		return "stdin"
	}
	return in.path
}

// jobs reads the input as a job file.
func (in *input) jobs(values settings) ([]job.Spec, error) {
	open := jobfile.Open
	if !in.regular {
		open = func(string) (*jobfile.File, error) { return jobfile.Read(in.name(), bytes.NewReader(in.content)) }
	}
	f, err := open(in.path)
	if err != nil {
		return nil, err
	}
	return f.JobsWith(values.Inputs)
}
