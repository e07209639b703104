// Package builder runs Docker, Podman or Buildah on the user's machine, and reads the images that they build. Only the
// CLI uses it. The only scheduler package that it imports is job.
package builder

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Variable is the environment variable that names the builder's program.
const Variable = "MEZZO_BUILDER"

// kind says which commands and options a builder takes.
type kind string

// Any program that isn't recognized must work like Docker.
const (
	docker  kind = "docker"
	buildx  kind = "buildx" // Docker, if its plugin Buildx runs `docker build`
	podman  kind = "podman"
	buildah kind = "buildah"
)

// stopTime is how long an interrupted builder may take to clean up.
const stopTime = 10 * time.Second

// Builder is a program that builds images. Close it after the last use of its images.
//
// Docker is never given the path of a temporary file, because Docker from a snap has a /tmp of its own.
type Builder struct {
	// Env has more variables for builds, as NAME=VALUE. They hold the values of secrets.
	Env []string

	program string
	kind    kind
	output  io.Writer
	scratch string   // a temporary folder with the saved images
	tags    []string // the temporary names of the built images
}

// Find returns the builder that Variable names, or else the first installed builder. The builder's messages go to output.
func Find(ctx context.Context, output io.Writer) (*Builder, error) {
	program, err := findProgram()
	if err != nil {
		return nil, err
	}
	b := &Builder{output: output}
	if b.program, err = filepath.Abs(program); err != nil {
		return nil, err
	}
	b.kind = b.identify(ctx)
	if b.scratch, err = os.MkdirTemp("", "mezzo-build-"); err != nil {
		return nil, err
	}
	return b, nil
}

func findProgram() (string, error) {
	if name := os.Getenv(Variable); name != "" {
		program, err := exec.LookPath(name)
		if err != nil {
			return "", fmt.Errorf("find the builder that %s names: %w", Variable, err)
		}
		return program, nil
	}
	for _, name := range []kind{docker, podman, buildah} {
		if program, err := exec.LookPath(string(name)); err == nil {
			return program, nil
		}
	}
	return "", errors.New("this machine has no image builder; install Docker, Podman or Buildah")
}

// identify goes by the program's options, because Podman is often installed under the name docker.
func (b *Builder) identify(ctx context.Context) kind {
	if named := kind(b.String()); named == podman || named == buildah {
		return named
	}
	switch help := b.help(ctx, "build"); {
	case strings.Contains(help, "--layers"):
		return podman
	case strings.Contains(help, "--load"):
		return buildx
	}
	return docker
}

// help returns a command's help. A builder that can't print it fails again at its first real command, which shows why.
func (b *Builder) help(ctx context.Context, command string) string {
	text, _ := exec.CommandContext(ctx, b.program, command, "--help").Output()
	return string(text)
}

// String returns the builder's name, such as "docker".
func (b *Builder) String() string { return strings.TrimSuffix(filepath.Base(b.program), ".exe") }

// Close deletes the temporary files and names. It doesn't delete the builder's own images, which serve as the build cache.
func (b *Builder) Close() {
	_ = os.RemoveAll(b.scratch)
	if len(b.tags) > 0 {
		ctx, cancel := context.WithTimeout(context.Background(), stopTime)
		defer cancel()
		_ = exec.CommandContext(ctx, b.program, append([]string{"rmi"}, b.tags...)...).Run()
	}
}

// Build builds an image, and gives it a local name, which must have no tag. The build's paths are relative to dir.
// Its Tags and Bases are left to the caller.
func (b *Builder) Build(ctx context.Context, dir, name string, build job.Build) (*Image, error) {
	// Another build may take over the name, and Docker's containerd store can't always find an image by the ID that a build reports.
	unique := name + ":" + strings.ToLower(rand.Text())
	args := []string{"build", "--tag", name, "--tag", unique}
	switch b.kind {
	case podman, buildah:
		// Without --layers, nothing is cached, so any change resends the whole image. HEALTHCHECK needs --format docker.
		args = append(args, "--layers", "--format", "docker")
		build.Options = b.without(build.Options, dockersCache)
	case buildx:
		args = append(args, "--load") // a builder that runs in a container would keep the image to itself
	}
	err := b.build(ctx, dir, args, build)
	if err != nil && ctx.Err() == nil && slices.ContainsFunc(build.Options, cacheExport.MatchString) {
		// Whether a cache can be written depends on the builder's driver, its image store and the user's logins.
		build.Options = b.without(build.Options, cacheExport)
		err = b.build(ctx, dir, args, build)
	}
	if err != nil {
		return nil, err
	}
	b.tags = append(b.tags, unique)
	return b.save(ctx, unique)
}

func (b *Builder) build(ctx context.Context, dir string, args []string, build job.Build) error {
	cmd := b.command(ctx, slices.Concat(args, arguments(build))...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), b.Env...)
	cmd.Stdin = strings.NewReader(build.DockerfileInline)
	return b.run(cmd)
}

var (
	// dockersCache matches a cache with a type, a tag or a digest. Podman and Buildah take only a repository.
	dockersCache = regexp.MustCompile(`^--cache-(from|to)=(.*=.*|.*:[^/]*)$`)
	cacheExport  = regexp.MustCompile(`^--cache-to=`)
)

// without leaves out the options for some caches, and says so. A cache only saves time, so it must not stop a build.
func (b *Builder) without(options []string, caches *regexp.Regexp) (kept []string) {
	for _, option := range options {
		if caches.MatchString(option) {
			name, _, _ := strings.Cut(option, ",") // the other attributes can have credentials
			_, _ = fmt.Fprintf(b.output, "note: building without %s, which %s may not support\n", name, b)
			continue
		}
		kept = append(kept, option)
	}
	return kept
}

// Tag gives an image another local name.
func (b *Builder) Tag(ctx context.Context, image *Image, name string) error {
	return b.run(b.command(ctx, "tag", "--", image.Local, name))
}

var remoteContext = regexp.MustCompile(`^(\w+://|git@)`)

// arguments converts a build to command-line arguments that all builders understand.
func arguments(build job.Build) (args []string) {
	if build.Dockerfile != "" && !filepath.IsAbs(build.Dockerfile) && !remoteContext.MatchString(build.Context) {
		build.Dockerfile = filepath.Join(build.Context, build.Dockerfile)
	}
	if build.DockerfileInline != "" {
		build.Dockerfile = "-"
	}
	for _, option := range [][2]string{{"--file", build.Dockerfile}, {"--target", build.Target}, {"--platform", build.Platform}} {
		if option[1] != "" {
			args = append(args, option[:]...)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(build.Args)) {
		args = append(args, "--build-arg", name+"="+build.Args[name])
	}
	return slices.Concat(args, build.Options, []string{"--", cmp.Or(build.Context, ".")})
}

// Open returns one of the builder's images, by its name or ID. Docker can have several platforms under one name, and
// prefers its machine's. If fits rejects that one, Open returns the image for platform instead, if there is one.
func (b *Builder) Open(ctx context.Context, name, platform string, fits func(platform string) bool) (*Image, error) {
	image, err := b.save(ctx, name)
	if err != nil || fits(image.Platform) || !strings.Contains(b.help(ctx, "save"), "--platform") {
		return image, err
	}
	if other, err := b.save(ctx, name, "--platform", platform); err == nil {
		return other, nil
	}
	return image, nil
}

func (b *Builder) save(ctx context.Context, name string, options ...string) (*Image, error) {
	dir, err := os.MkdirTemp(b.scratch, "")
	if err != nil {
		return nil, err
	}
	const file = "image.tar" // relative to dir, because the full path may contain a colon, which Podman and Buildah would misread
	switch b.kind {
	case podman:
		err = b.runIn(ctx, dir, "save", "--quiet", "--output", file, "--", name)
	case buildah:
		err = b.runIn(ctx, dir, "push", "--quiet", "--", name, "docker-archive:"+file)
	default:
		err = b.runInto(ctx, filepath.Join(dir, file), slices.Concat([]string{"save"}, options, []string{"--", name}))
	}
	if err != nil {
		return nil, err
	}
	image, err := readImage(filepath.Join(dir, file))
	if err != nil {
		return nil, fmt.Errorf("read the image that %s has saved: %w", b, err)
	}
	image.Local = name
	return image, nil
}

func (b *Builder) runIn(ctx context.Context, dir string, args ...string) error {
	cmd := b.command(ctx, args...)
	cmd.Dir = dir
	return b.run(cmd)
}

// runInto writes a command's output to a new file.
func (b *Builder) runInto(ctx context.Context, path string, args []string) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	cmd := b.command(ctx, args...)
	cmd.Stdout = struct{ io.Writer }{file} // this makes it a pipe; a snap may not even inherit a file in /tmp
	return errors.Join(b.run(cmd), file.Close())
}

func (b *Builder) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, b.program, args...)
	cmd.Stdout, cmd.Stderr = b.output, b.output
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(os.Interrupt) }, stopTime
	return cmd
}

func (b *Builder) run(cmd *exec.Cmd) error {
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("`%s %s` failed (%w); see its output above, or choose another builder with %s", b, cmd.Args[1], err, Variable)
	}
	return nil
}
