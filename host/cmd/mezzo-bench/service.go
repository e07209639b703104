package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/balancer"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/discovery"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// webServer gets SIGKILL when somebody asks for /cgi-bin/crash.
const webServer = `echo hello >index.html; mkdir cgi-bin; printf '#!/bin/sh\nkill -9 %s\n' $$ >cgi-bin/crash; chmod +x cgi-bin/crash
exec busybox httpd -f -p $PORT`

func newService(r *report, bin *string) *cobra.Command {
	var instances, crashes int
	cmd := &cobra.Command{
		Use: "service", Short: "Measure how the job scheduler repairs and updates a web service (needs busybox)", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			ctx, cancel := context.WithTimeout(cmd.Context(), 15*time.Minute)
			defer cancel()
			c, err := startCluster(ctx, *bin, 2*instances)
			if err != nil {
				return err
			}
			defer func() { err = errors.Join(err, c.stop()) }()
			figures, err := c.withJobs(ctx, "", func(s jobScheduler) ([]figure, error) { return s.measureService(ctx, instances, crashes) })
			if err != nil {
				return err
			}
			return r.print(append(c.configuration(), fmt.Sprintf("%d instances with HTTP health checks; the load balancer never retries", instances)), figures)
		},
	}
	countFlag(cmd, &instances, "instances", 100, "number of instances")
	countFlag(cmd, &crashes, "crashes", 20, "how many instances to kill, one after the other")
	return cmd
}

func (s jobScheduler) measureService(ctx context.Context, instances, crashes int) ([]figure, error) {
	spec := job.Spec{
		Name: "web", Count: &instances, Restart: &job.Restart{Delay: "0s"},
		Task:   job.Task{Command: webServer, CPUs: taskCPUs, Mem: taskMem, Ports: []job.Port{{Name: "http"}}, Health: []job.Check{{Path: "/"}}},
		Update: &job.Update{MaxSurge: new(max(1, instances/4)), HealthyFor: "1s", Drain: "1s"},
	}
	_, err := s.deploy(ctx, spec)
	repairs := make([]time.Duration, crashes)
	for n := 0; n < crashes && err == nil; n++ {
		repairs[n], err = s.crash(ctx, n)
	}
	if err != nil {
		return nil, err
	}
	visiting, stop := context.WithCancel(ctx)
	defer stop()
	proxy, err := balancer.New(visiting, s.Client, spec.Name, "")
	if err != nil {
		return nil, err
	}
	var sent, lost atomic.Int64
	var visitors sync.WaitGroup
	for range 4 {
		visitors.Go(func() {
			for ; backoff.Sleep(visiting, 5*time.Millisecond) == nil; sent.Add(1) {
				w := httptest.NewRecorder()
				if proxy.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil)); w.Body.String() != "hello\n" {
					lost.Add(1)
				}
			}
		})
	}
	spec.Task.Env = map[string]string{"RELEASE": "2"}
	took, err := s.deploy(ctx, spec)
	stop()
	visitors.Wait()
	return []figure{
		{"back_in_service_ms", "ms, with its own start", quantilesOf(repairs), "100 plus its own start"},
		{"update_seconds", "s", took, ""},
		{"requests", "", sent.Load(), ""},
		{"lost_requests", "", lost.Load(), "0"},
	}, err
}

// crash kills an instance, and returns how long it takes until load balancers know its replacement.
func (s jobScheduler) crash(ctx context.Context, n int) (time.Duration, error) {
	pause := backoff.Sleep(ctx, 200*time.Millisecond)
	now, err := s.Watch(ctx, "web", "")
	if err := cmp.Or(pause, err); err != nil || len(now.Endpoints) == 0 {
		return 0, cmp.Or(err, errors.New("no instance serves"))
	}
	count, victim, began := len(now.Endpoints), now.Endpoints[n%len(now.Endpoints)], time.Now()
	_, _ = get(ctx, fmt.Sprintf("%s:%d", victim.Address, victim.Ports[0].Number), "/cgi-bin/crash") // it doesn't answer
	for err == nil && (len(now.Endpoints) < count || slices.ContainsFunc(now.Endpoints, func(e discovery.Endpoint) bool { return e.Instance == victim.Instance })) {
		now, err = s.Watch(ctx, "web", now.Tag)
	}
	return time.Since(began), err
}
