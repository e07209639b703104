//go:build linux

package oci

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Config is the plugin's config block.
type Config struct {
	Label    string              `config:"label" default:"runtime" doc:"The label with which a task chooses a runtime by its name. Other tasks run in ordinary containers, unless a runtime has their image."`
	Runtimes map[string]Settings `config:"runtime" label:"name" doc:"An OCI runtime: a program with the commands create, start, kill and delete."`
}

// Settings describe a runtime.
type Settings struct {
	Path    string   `config:"path,required" doc:"The program, such as /usr/local/bin/runsc."`
	Options []string `config:"options" doc:"Options that come before every command, such as --platform=kvm."`
	Root    string   `config:"root" doc:"Folder in which the runtime keeps its state. The default is in the plugin's own data."`
	Images  []string `config:"images" doc:"Tasks with these images always use this runtime. An asterisk stands for any text: \"*\" is every image. The name can be as in the task, or in full, such as docker.io/library/redis:7."`
}

// check returns an error for each invalid value, and warns about runtimes that don't work at the moment.
func (c Config) check(ctx context.Context, host sdk.Host) error {
	if len(c.Runtimes) == 0 {
		return sdk.ConfigError(errors.New("there is no runtime: add a block such as runtime \"runsc\" { path = \"/usr/local/bin/runsc\" }"))
	}
	var errs []error
	if c.Label == "" {
		errs = append(errs, sdk.ConfigError(errors.New("the name of the label is empty"), "label"))
	}
	for _, name := range slices.Sorted(maps.Keys(c.Runtimes)) {
		s := c.Runtimes[name]
		if !filepath.IsAbs(s.Path) {
			errs = append(errs, sdk.ConfigError(fmt.Errorf("%q is not an absolute path", s.Path), "runtime", name, "path"))
			continue
		}
		if s.Root != "" && !filepath.IsAbs(s.Root) {
			errs = append(errs, sdk.ConfigError(fmt.Errorf("%q is not an absolute path", s.Root), "runtime", name, "root"))
		}
		if err := s.try(ctx, host.DataDir); err != nil {
			host.Warn(fmt.Errorf("%w; tasks that use this runtime fail until it works", err), "runtime", name, "path")
		}
	}
	return errors.Join(errs...)
}

// try returns an error if the program doesn't run. data is the plugin's own folder.
func (s Settings) try(ctx context.Context, data string) error {
	const patience = 5 * time.Second
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	r := runtime{Root: data, ID: "trial"}
	_ = os.Mkdir(r.folder(), 0o700) // a plugin that was killed may have left it
	defer r.removeFolder()          //nolint:errcheck // the next start tries again
	cmd := exec.CommandContext(ctx, s.Path, "--version")
	cmd.Env = append(os.Environ(), "_LIBCONTAINER_STATEDIR="+r.folder()) // see removeFolder
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	if ctx.Err() != nil {
		return fmt.Errorf("%s --version doesn't answer within %v", s.Path, patience)
	}
	if words := lastWords(string(out)); err != nil && words != "" {
		return fmt.Errorf("run %s --version: %s (%w)", s.Path, words, err)
	}
	if err != nil {
		return fmt.Errorf("run the runtime: %w", err) // which has the path
	}
	return nil
}

// choose returns the name of the runtime for a container, or nothing if the agent is to start it.
func (c Config) choose(s isolator.Spec) (string, error) {
	byLabel, labelled := s.Labels[c.Label]
	if _, known := c.Runtimes[byLabel]; labelled && !known {
		return "", sdk.Errorf(sdk.FailedPrecondition, "the task's label %s asks for the runtime %.100q, but this agent only has %s",
			c.Label, byLabel, strings.Join(slices.Sorted(maps.Keys(c.Runtimes)), ", "))
	}
	for _, image := range []*isolator.Image{s.Image, s.FirstImage} {
		if image == nil {
			continue
		}
		names := namesOf(image)
		loosely := func(pattern, name string) bool { return mayMatch(pattern, name, image.DefaultRegistry) }
		// Exact matches come first, because a loose match could choose a weaker runtime.
		switch name := cmp.Or(c.byImage(names, matches), c.byImage(names, loosely)); {
		case name == "":
		case labelled && byLabel != name:
			return "", sdk.Errorf(sdk.FailedPrecondition, "the task's label %s asks for the runtime %q, but on this agent the image %s always runs with %q",
				c.Label, byLabel, image.Name, name)
		default:
			return name, nil
		}
	}
	return byLabel, nil
}

// byImage returns the first runtime that has a pattern for one of an image's names, or "".
func (c Config) byImage(names []string, match func(pattern, image string) bool) string {
	for _, image := range names {
		for _, name := range slices.Sorted(maps.Keys(c.Runtimes)) {
			if slices.ContainsFunc(c.Runtimes[name].Images, func(pattern string) bool { return match(pattern, image) }) {
				return name
			}
		}
	}
	return ""
}
