package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// pollers is how many clients read the state at a time.
const pollers = 5

func newState(r *report, bin *string) *cobra.Command {
	b := &busyMaster{masters: masters{defaults: true}}
	cmd := b.command(r, bin, "state", "Measure GET_STATE, and launches while five clients poll it", func(ctx context.Context) ([]figure, error) {
		l, err := b.start(ctx)
		if err != nil {
			return nil, err
		}
		progress("launching without readers")
		alone, err := l.steady(ctx, b.rate, b.length)
		figures := []figure{{"accept_to_running_ms", "ms", alone, ""}}
		for _, media := range []string{"x-protobuf", "json"} {
			read, readErr := b.read(ctx, media)
			polled, pollErr := b.poll(ctx, l, media)
			for _, f := range append(read, polled...) {
				f.key = strings.TrimPrefix(media, "x-") + "_" + f.key
				figures = append(figures, f)
			}
			err = cmp.Or(err, readErr, pollErr)
		}
		return figures, err
	})
	b.addFlags(cmd)
	countFlag(cmd, &b.tasks, "tasks", 100_000, "number of running tasks")
	return cmd
}

// read measures a single reader.
func (b *busyMaster) read(ctx context.Context, media string) ([]figure, error) {
	progress("reading application/%s", media)
	var size, reads float64
	cpu := b.countCPU()
	ms, err := medianOf5(func() (err error) {
		reads++
		size, err = b.getState(ctx, media)
		return err
	})
	seconds, _ := cpu()
	return []figure{
		{"mb", "MB", size, ""}, {"mb_per_second", "MB/s", 1000 * size / ms, "300"}, {"cpu_ms_per_mb", "ms", 1000 * seconds / (reads * size), ""},
	}, err
}

// poll measures launches and memory while clients read the state again and again.
func (b *busyMaster) poll(ctx context.Context, l *load, media string) ([]figure, error) {
	progress("launching while %d clients poll", pollers)
	var all sync.WaitGroup
	var done atomic.Bool
	var reads atomic.Int64
	before := b.residentMB()
	peak := before
	for range pollers {
		all.Go(func() {
			for ; !done.Load(); reads.Add(1) {
				if _, err := b.getState(ctx, media); err != nil {
					b.fail(err)
					return
				}
			}
		})
	}
	all.Go(func() {
		for backoff.Sleep(ctx, 100*time.Millisecond) == nil && !done.Load() {
			peak = max(peak, b.residentMB())
		}
	})
	latency, err := l.steady(ctx, b.rate, b.length)
	done.Store(true)
	all.Wait()
	return []figure{
		{"polled_accept_to_running_ms", "ms", latency, "twice that without readers"},
		{"polls", "", reads.Load(), ""},
		{"memory_per_reader_mb", "MB", (peak - before) / pollers, "50"},
	}, err
}

// getState reads the state, and returns its size in MB.
func (m *masters) getState(ctx context.Context, media string) (float64, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+m.all[0].master+"/api/v1", strings.NewReader(`{"type":"GET_STATE"}`))
	if err != nil {
		return 0, err
	}
	req.Header = http.Header{"Content-Type": {"application/json"}, "Accept": {"application/" + media}, "Authorization": {m.authorization(admin)}}
	resp, err := keptAlive.Do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("GET_STATE: %s", resp.Status)
	}
	n, err := io.CopyBuffer(struct{ io.Writer }{io.Discard}, resp.Body, make([]byte, 256<<10)) // Discard itself reads 8 KiB at a time
	return float64(n) / 1e6, err
}
