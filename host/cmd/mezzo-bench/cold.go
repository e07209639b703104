package main

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// largeImage is the default image size in the cold start and update benchmarks.
var largeImage = imageSize{mib: 2000, files: 70_000}

func newCold(r *report, bin *string) *cobra.Command {
	c, size, rounds := &defaultCluster{}, largeImage, 0
	cmd := &cobra.Command{
		Use: "cold", Short: "Compare starting a large image that isn't cached with Docker", Args: cobra.NoArgs,
		Long: `Makes a new image for each round, and serves it from a registry on this machine. A team's batch job
and 'docker run' take turns at running /bin/true in it, and the figures are medians. Each round
takes about 2.5 times the image's size on the disk. Requires 'scripts/deps benchmarks'.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c.notes = []string{size.String()}
			return c.run(cmd.Context(), r, *bin, c.withDocker(func(ctx context.Context, docker *peer) ([]figure, error) {
				return c.compareColdStarts(ctx, docker, size, rounds)
			}))
		},
	}
	size.addFlags(cmd)
	countFlag(cmd, &rounds, "rounds", 3, "how many images each system starts")
	return cmd
}

func (c *defaultCluster) compareColdStarts(ctx context.Context, docker *peer, size imageSize, rounds int) ([]figure, error) {
	var ours, theirs []float64
	for round := range rounds + 1 {
		next := size
		if round == 0 { // round 0 is a warm-up
			next = imageSize{}
		}
		image, err := c.serveImage(next)
		if err != nil {
			return nil, err
		}
		syscall.Sync() // so that neither system waits for earlier files to reach the disk
		took, err := c.jobs.runTrue(ctx, job.Spec{Task: job.Task{Image: image}}, 1)
		if err != nil {
			return nil, err
		}
		ours = append(ours, took)
		syscall.Sync()
		began := time.Now()
		if out, err := docker.command(ctx, "run", image, "/bin/true").CombinedOutput(); err != nil {
			return nil, fmt.Errorf("docker run: %w: %s", err, out)
		}
		theirs = append(theirs, time.Since(began).Seconds())
		progress("an image of %d MiB: Mezzo %.2f s, Docker %.2f s", next.mib, ours[round], theirs[round])
	}
	return []figure{
		{"mezzo_seconds", "s", median(ours[1:]), ""},
		{"docker_seconds", "s", median(theirs[1:]), ""},
		{"mezzo_per_docker", "", median(ours[1:]) / median(theirs[1:]), "0.5"},
	}, nil
}
