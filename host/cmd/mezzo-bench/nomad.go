package main

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

var (
	//go:embed peers/nomad.sh
	nomadScript string
	//go:embed peers/nomad-job.tmpl
	nomadJob string
)

const (
	nomadAddress = "127.0.0.1:4646"
	// nomadVersion is a template that prints a Nomad client's version once the client can run tasks.
	nomadVersion = `{{range .}}{{if and (eq .Status "ready") .Drivers.raw_exec.Healthy}}{{.Version}}{{end}}{{end}}`
	batchPoll    = 50 * time.Millisecond
)

func newNomad(r *report, bin *string) *cobra.Command {
	c, rounds := &defaultCluster{}, 0
	cmd := &cobra.Command{
		Use: "nomad", Short: "Compare a batch job of short tasks with Nomad", Args: cobra.NoArgs,
		Long: `Runs a batch job of /bin/true tasks, timed from its submission until all have succeeded. Mezzo's job
scheduler and Nomad take turns, and the figures are medians. Requires 'scripts/deps benchmarks'.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return c.run(cmd.Context(), r, *bin, func(ctx context.Context) ([]figure, error) {
				return c.withPeer("nomad/bin/nomad", nomadScript, func(nomad *peer) ([]figure, error) {
					version, err := nomad.await(ctx, "node", "status", "-t", nomadVersion)
					if err != nil {
						return nil, err
					}
					c.notes = []string{"Nomad " + version + " with the driver raw_exec"}
					return c.jobs.besideNomad(ctx, c.tasks, rounds)
				})
			})
		},
	}
	countFlag(cmd, &c.tasks, "tasks", 300, "number of tasks in the job")
	countFlag(cmd, &rounds, "rounds", 3, "how often each system runs the job")
	return cmd
}

func (s jobScheduler) besideNomad(ctx context.Context, tasks, rounds int) ([]figure, error) {
	var mezzo, nomad []float64
	for round := range rounds + 1 {
		name, count := fmt.Sprint("round-", round), tasks
		if round == 0 { // round 0 is a warm-up
			count = 1
		}
		ours, err := s.runTrue(ctx, job.Spec{}, count)
		if err := cmp.Or(err, backoff.Sleep(ctx, time.Second)); err != nil { // give Mezzo time to clean up
			return nil, err
		}
		theirs, err := runNomadBatch(ctx, name, count)
		if err := cmp.Or(err, backoff.Sleep(ctx, time.Second)); err != nil {
			return nil, err
		}
		progress("a job of %d: Mezzo %.2f s, Nomad %.2f s", count, ours, theirs)
		mezzo, nomad = append(mezzo, ours), append(nomad, theirs)
	}
	return []figure{{"mezzo_seconds", "s", median(mezzo[1:]), ""}, {"nomad_seconds", "s", median(nomad[1:]), ""}}, nil
}

// runNomadBatch submits a batch job, and returns how many seconds it takes until all of its tasks have succeeded.
func runNomadBatch(ctx context.Context, name string, count int) (float64, error) {
	began := time.Now()
	_, err := call(ctx, http.MethodPost, nomadAddress, "/v1/jobs", strings.NewReader(fmt.Sprintf(nomadJob, name, count)))
	var status struct {
		Summary struct {
			All struct{ Complete, Failed, Lost int }
		}
	}
	for tasks := &status.Summary.All; err == nil && tasks.Complete < count; {
		pause := backoff.Sleep(ctx, batchPoll)
		body, getErr := get(ctx, nomadAddress, "/v1/job/"+name+"/summary")
		err = cmp.Or(pause, getErr, json.Unmarshal(body, &status))
		if failed := tasks.Failed + tasks.Lost; failed > 0 {
			err = fmt.Errorf("%d of Nomad's tasks have failed", failed)
		}
	}
	return time.Since(began).Seconds(), err
}
