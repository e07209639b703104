package main

import (
	"context"
	"fmt"
	"strconv"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// servicePort is the host port of the service that the benchmark updates.
const servicePort = 31000

func newUpdate(r *report, bin *string) *cobra.Command {
	c, size, rounds := &defaultCluster{}, largeImage, 0
	cmd := &cobra.Command{
		Use: "update", Short: "Measure how long an update takes a service with a volume down", Args: cobra.NoArgs,
		Long: `Updates a team's web server, which has a volume, from a small image to a large one. Each round does
that twice with a new image: cold, when the agent must pull the image, and warm, when the agent has
it. A client calls the service's published port every 10 ms, and the downtime is the longest time
between two answers. The figures are medians.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c.notes = []string{size.String()}
			return c.run(cmd.Context(), r, *bin, func(ctx context.Context) ([]figure, error) { return c.compareUpdates(ctx, size, rounds) })
		},
	}
	size.addFlags(cmd)
	countFlag(cmd, &rounds, "rounds", 3, "how many cold and warm updates to measure")
	return cmd
}

func (c *defaultCluster) compareUpdates(ctx context.Context, size imageSize, rounds int) ([]figure, error) {
	small, err := c.serveImage(imageSize{})
	if err != nil {
		return nil, err
	}
	s := webService{jobs: c.jobs}
	downtimes, lengths := map[string][]float64{}, map[string][]float64{}
	for range rounds {
		large, err := c.serveImage(size)
		if err != nil {
			return nil, err
		}
		for _, cache := range []string{"cold", "warm"} {
			if _, _, err := s.update(ctx, small); err != nil {
				return nil, err
			}
			syscall.Sync() // so that the update doesn't wait for earlier files to reach the disk
			downtime, length, err := s.update(ctx, large)
			if err != nil {
				return nil, err
			}
			progress("a %s update: down for %.2f of %.2f s", cache, downtime, length)
			downtimes[cache], lengths[cache] = append(downtimes[cache], downtime), append(lengths[cache], length)
		}
	}
	warm := median(downtimes["warm"])
	return []figure{
		{"cold_downtime_seconds", "s", median(downtimes["cold"]), fmt.Sprintf("%.2f", warm+1)},
		{"warm_downtime_seconds", "s", warm, ""},
		{"cold_update_seconds", "s", median(lengths["cold"]), ""},
		{"warm_update_seconds", "s", median(lengths["warm"]), ""},
	}, nil
}

// webService is a job that writes its version number to a volume, and serves that file over HTTP.
type webService struct {
	jobs    jobScheduler
	version int
}

// update deploys the next version with the given image. It returns two durations in seconds: the longest time that a
// client got no answer, and the time until the new version answered.
func (s *webService) update(ctx context.Context, image string) (downtime, length float64, err error) {
	s.version++
	spec := job.Spec{Name: "web", Update: &job.Update{HealthyFor: "0s", Drain: "0s"}, Task: job.Task{
		Image:   image,
		Command: fmt.Sprintf("printf %d >/data/index.html && exec busybox httpd -f -p 8080 -h /data", s.version),
		Ports:   []job.Port{{Name: "http", Static: servicePort, To: 8080}},
		Volumes: []job.Volume{{Path: "/data", Name: "bench_data"}},
	}}
	both, ctx := errgroup.WithContext(ctx)
	both.Go(func() error {
		_, err := s.jobs.deploy(ctx, spec)
		return err
	})
	both.Go(func() (err error) {
		downtime, length, err = s.watch(ctx)
		return err
	})
	err = both.Wait()
	return downtime, length, err
}

// watch calls the service until its newest version answers.
func (s *webService) watch(ctx context.Context) (downtime, length float64, err error) {
	began := time.Now()
	for answered := began; err == nil; err = backoff.Sleep(ctx, 10*time.Millisecond) {
		attempt, cancel := context.WithTimeout(ctx, 100*time.Millisecond) // retry early, because TCP takes a second to resend a lost SYN
		version, failure := get(attempt, fmt.Sprint("127.0.0.1:", servicePort), "/")
		cancel()
		if failure != nil {
			continue
		}
		downtime, answered = max(downtime, time.Since(answered).Seconds()), time.Now()
		if string(version) == strconv.Itoa(s.version) {
			break
		}
	}
	return downtime, time.Since(began).Seconds(), err
}
