package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func newPull(r *report, bin *string) *cobra.Command {
	c, size, rounds := &defaultCluster{}, imageSize{mib: 300, files: 5000}, 0
	cmd := &cobra.Command{
		Use: "pull", Short: "Measure image pulls from a registry on this machine",
		Long: `Makes a new image for each round, and runs a team's job in it. It alternates this with a baseline,
where skopeo copies the same image and tar unpacks its layers, and reports the fastest round of
each. Requires the Debian package skopeo.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c.notes = []string{size.String()}
			return c.run(cmd.Context(), r, *bin, func(ctx context.Context) ([]figure, error) { return c.comparePulls(ctx, size, rounds) })
		},
	}
	size.addFlags(cmd)
	countFlag(cmd, &rounds, "rounds", 3, "how many images to pull")
	return cmd
}

// comparePulls lets the agent and skopeo pull images in turn.
func (c *defaultCluster) comparePulls(ctx context.Context, size imageSize, rounds int) ([]figure, error) {
	var ours, theirs cost
	for range rounds {
		image, err := c.serveImage(size)
		if err != nil {
			return nil, err
		}
		one, err := pullWithSkopeo(ctx, filepath.Join(c.dir, "copy"), image)
		if err != nil {
			return nil, err
		}
		theirs.improve(one)
		if one, err = c.pull(ctx, image); err != nil {
			return nil, err
		}
		ours.improve(one)
	}
	return []figure{
		{"pull_seconds", "s", ours.wall, fmt.Sprintf("%.2f", theirs.wall)},
		{"skopeo_tar_seconds", "s", theirs.wall, ""},
		{"pull_cpu_seconds", "s", ours.cpu, fmt.Sprintf("%.2f", theirs.cpu)},
		{"skopeo_tar_cpu_seconds", "s", theirs.cpu, ""},
	}, nil
}

// cost is in seconds.
type cost struct{ wall, cpu float64 }

func (c *cost) improve(by cost) {
	if c.wall == 0 || by.wall < c.wall {
		c.wall = by.wall
	}
	if c.cpu == 0 || by.cpu < c.cpu {
		c.cpu = by.cpu
	}
}

// pullWithSkopeo copies an image to a folder and unpacks its layers there.
func pullWithSkopeo(ctx context.Context, dir, image string) (_ cost, err error) {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return cost{}, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	var c cost
	run := func(args ...string) error {
		cmd := exec.CommandContext(ctx, args[0], args[1:]...)
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", args[0], err, out)
		}
		c.cpu += (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds()
		return nil
	}
	began := time.Now()
	if err := run("skopeo", "copy", "--src-tls-verify=false", "docker://"+image, "dir:"+dir); err != nil {
		return c, err
	}
	f, err := os.Open(filepath.Join(dir, "manifest.json"))
	if err != nil {
		return c, err
	}
	defer f.Close() //nolint:errcheck // only read from
	manifest, err := v1.ParseManifest(f)
	if err != nil {
		return c, err
	}
	for _, l := range manifest.Layers {
		to := filepath.Join(dir, "unpacked-"+l.Digest.Hex)
		if err := errors.Join(os.Mkdir(to, 0o700), run("tar", "-xzf", filepath.Join(dir, l.Digest.Hex), "-C", to)); err != nil {
			return c, err
		}
	}
	c.wall = time.Since(began).Seconds()
	return c, nil
}

// pull runs a job in an image that the agent doesn't have yet.
func (c *defaultCluster) pull(ctx context.Context, image string) (cost, error) {
	before, beforeErr := cpuOfOthers()
	wall, err := c.jobs.runTrue(ctx, job.Spec{Task: job.Task{Image: image}}, 1)
	after, afterErr := cpuOfOthers()
	return cost{wall, after - before}, errors.Join(beforeErr, err, afterErr)
}
