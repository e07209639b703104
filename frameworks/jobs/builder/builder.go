// Package builder runs Docker, Podman or Buildah on the user's machine, and reads the images that they build. Only the
// CLI uses it. The only scheduler package that it imports is job.
package builder

import (
	"cmp"
	"context"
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

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Variable is the environment variable that names the builder's program.
const Variable = "MEZZO_BUILDER"

// These are the known builders. Any other program must work like Docker.
const (
	docker  = "docker"
	podman  = "podman"
	buildah = "buildah"
)

// stopTime is how long an interrupted builder may take to clean up.
const stopTime = 10 * time.Second

// Builder is a program that builds images. Close it after the last use of its images.
type Builder struct {
	program string
	// kind is the program's name, without its folder and extension.
	kind    string
	output  io.Writer
	scratch string // a temporary folder with the saved images
}

// Find returns the builder that Variable names, or else the first installed builder. The builder's messages go to output.
func Find(output io.Writer) (*Builder, error) {
	program, err := findProgram()
	if err != nil {
		return nil, err
	}
	if program, err = filepath.Abs(program); err != nil {
		return nil, err
	}
	scratch, err := os.MkdirTemp("", "mezzo-build-")
	if err != nil {
		return nil, err
	}
	return &Builder{program: program, kind: strings.TrimSuffix(filepath.Base(program), ".exe"), output: output, scratch: scratch}, nil
}

func findProgram() (string, error) {
	if name := os.Getenv(Variable); name != "" {
		program, err := exec.LookPath(name)
		if err != nil {
			return "", fmt.Errorf("find the builder that %s names: %w", Variable, err)
		}
		return program, nil
	}
	for _, name := range []string{docker, podman, buildah} {
		if program, err := exec.LookPath(name); err == nil {
			return program, nil
		}
	}
	return "", errors.New("this machine has no image builder; install Docker, Podman or Buildah")
}

// String returns the builder's name, such as "docker".
func (b *Builder) String() string { return b.kind }

// Close deletes the temporary files. It doesn't delete the builder's own images, which serve as the build cache.
func (b *Builder) Close() { _ = os.RemoveAll(b.scratch) }

// Build builds an image, and gives it a local tag. The build's paths are relative to dir.
func (b *Builder) Build(ctx context.Context, dir, tag string, build job.Build) (*Image, error) {
	idFile := filepath.Join(b.scratch, "id")
	if build.DockerfileInline != "" {
		build.Dockerfile = filepath.Join(b.scratch, "Dockerfile")
		if err := os.WriteFile(build.Dockerfile, []byte(build.DockerfileInline), 0o600); err != nil {
			return nil, err
		}
	}
	args := []string{"build", "--iidfile", idFile, "--tag", tag}
	if b.kind == podman || b.kind == buildah {
		// Without --layers, nothing is cached, so any change resends the whole image. HEALTHCHECK needs --format docker.
		args = append(args, "--layers", "--format", "docker")
	}
	if err := b.run(ctx, dir, append(args, arguments(build)...)); err != nil {
		return nil, err
	}
	id, err := os.ReadFile(idFile) // use the image's ID, because another build may have taken over the tag
	if err != nil {
		return nil, fmt.Errorf("read the image's ID: %w", err)
	}
	return b.Open(ctx, strings.TrimPrefix(strings.TrimSpace(string(id)), "sha256:"))
}

var remoteContext = regexp.MustCompile(`^(\w+://|git@)`)

// arguments converts a build to command-line arguments that all builders understand.
func arguments(build job.Build) (args []string) {
	if build.Dockerfile != "" && !filepath.IsAbs(build.Dockerfile) && !remoteContext.MatchString(build.Context) {
		build.Dockerfile = filepath.Join(build.Context, build.Dockerfile)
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

// Open returns one of the builder's images, by its name or ID.
func (b *Builder) Open(ctx context.Context, name string) (*Image, error) {
	dir, err := os.MkdirTemp(b.scratch, "")
	if err != nil {
		return nil, err
	}
	const file = "image.tar" // relative to dir, because the full path may contain a colon, which Podman and Buildah would misread
	args := []string{"save", "--output", file, "--", name}
	switch b.kind {
	case podman:
		args = slices.Insert(args, 1, "--quiet")
	case buildah:
		args = []string{"push", "--quiet", "--", name, "docker-archive:" + file}
	}
	if err := b.run(ctx, dir, args); err != nil {
		return nil, err
	}
	image, err := readImage(filepath.Join(dir, file))
	if err != nil {
		return nil, fmt.Errorf("read the image that %s has saved: %w", b, err)
	}
	return image, nil
}

// Image is an image that a builder has saved. Its layers stay on disk, and are compressed deterministically as they're read.
type Image struct {
	v1.Image
	// ID is the manifest's digest. Platform is a string such as "linux/amd64".
	ID, Platform string
}

func readImage(path string) (*Image, error) {
	image, err := tarball.ImageFromPath(path, nil)
	if err != nil {
		return nil, err
	}
	config, err := image.ConfigFile()
	if err != nil {
		return nil, err
	}
	digest, err := image.Digest()
	return &Image{Image: image, ID: digest.String(), Platform: config.OS + "/" + config.Architecture}, err
}

func (b *Builder) run(ctx context.Context, dir string, args []string) error {
	cmd := exec.CommandContext(ctx, b.program, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, b.output, b.output
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(os.Interrupt) }, stopTime
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("`%s %s` failed (%w); see its output above, or choose another builder with %s", b, args[0], err, Variable)
	}
	return nil
}
