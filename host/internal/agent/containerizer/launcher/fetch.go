package launcher

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/sys/memory"
	"github.com/mezzo-cluster/mezzo/internal/sys/trash"
)

// fetchEnv is mezzo-fetch's environment.
var fetchEnv = []string{"GOMAXPROCS=1"}

// passedOn names the agent's environment variables that decide how HTTP reaches a server.
var passedOn = []string{
	"HTTP_PROXY", "http_proxy", "HTTPS_PROXY", "https_proxy", "NO_PROXY", "no_proxy", "SSL_CERT_FILE", "SSL_CERT_DIR",
}

// fetchError marks a launch that failed while fetching.
type fetchError struct{ error }

// Unwrap returns the error without the mark.
func (e *fetchError) Unwrap() error { return e.error }

// fetch brings the URIs into the sandbox and logs its progress there.
func (l *Launcher) fetch(ctx context.Context, c *container, plan *merged) error {
	if len(c.spec.URIs) > 0 {
		c.wait("URIs, to be fetched")
		err := l.runFetch(ctx, c, plan)
		if err == nil { // a URI may have replaced stdout or stderr, and no disk quota would count writes to the old file
			err = plan.openOutputs(c.spec.Sandbox)
		}
		if err != nil {
			l.config.Fetches.Failed.Add(1)
			return &fetchError{fmt.Errorf("Failed to fetch all URIs for container '%s': %w", c.id, err)} //nolint:staticcheck // Mesos's message
		}
	}
	l.config.Fetches.Succeeded.Add(1)
	return nil
}

// runFetch fetches a container's URIs.
func (l *Launcher) runFetch(ctx context.Context, c *container, plan *merged) error {
	if err := checkURIText(c.spec.URIs); err != nil {
		return err
	}
	plan.fetchLog = plan.stderr
	if c.spec.Labels[team.JobLabel] != "" { // a job's streams have only what its program prints
		log, err := openOutput(filepath.Join(c.spec.Sandbox, ".fetch.log"), plan.owner)
		if err != nil {
			return err
		}
		defer func() { _ = log.Close() }() // only mezzo-fetch writes to it
		plan.fetchLog = log
	}
	again := false
	return l.withSpareMemory(ctx, c, func(ctx context.Context, limits fetchLimits) error {
		if again {
			if err := removeFetched(ctx, c.spec.Sandbox); err != nil {
				return fmt.Errorf("remove the files of an interrupted download: %w", err)
			}
		}
		again = true
		return l.fetchWithin(ctx, c, plan, limits)
	})
}

// removeFetched removes everything but the command's output from a sandbox. Otherwise, the next attempt would fail at read-only folders, and
// the files of all attempts together could exceed the fetcher's limits.
func removeFetched(ctx context.Context, sandbox string) error {
	for {
		folder, err := os.Open(sandbox) // again each time: while files are being removed, some file systems skip others in the listing
		if err != nil {
			return err
		}
		names, err := folder.Readdirnames(1024)
		if _ = folder.Close(); err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if names = slices.DeleteFunc(names, func(name string) bool { return name == "stdout" || name == "stderr" }); len(names) == 0 {
			return nil
		}
		for _, name := range names {
			if err := cmp.Or(ctx.Err(), trash.Remove(sandbox, filepath.Join(sandbox, name))); err != nil {
				return err
			}
		}
	}
}

func (l *Launcher) fetchWithin(ctx context.Context, c *container, plan *merged, limits fetchLimits) error {
	var uris []fetcher.URI
	var open []*os.File
	defer func() {
		for _, f := range open {
			_ = f.Close()
		}
	}()
	var held int64 // the size of the open files
	for _, u := range c.spec.URIs {
		if l.seesNoFiles(c) && !fetcher.IsRemote(u.Value) {
			return fmt.Errorf("fetch %.200q: on this agent, a task with an image can't fetch the machine's files; use a URL or a volume, "+
				"or images.docker_config for a registry's credentials", u.Value)
		}
		uri := fetcher.URI{Value: u.Value, Extract: u.Extract, Executable: u.Executable, OutputFile: u.OutputFile}
		const mostOpen = 32 // the agent holds these files until all URIs are there
		// If the open files already exceed the limit, mezzo-fetch fails before it gets to this URI.
		fits := held <= cmp.Or(l.config.Fetcher.MaxBytes, math.MaxInt64)
		if u.Cache && l.cache != nil && len(open) < mostOpen && fits && fetcher.IsRemote(u.Value) {
			file, err := l.fetchShared(ctx, c, plan, limits, u.Value)
			if err != nil {
				return err
			}
			uri.FD, open = inherited(file, 1+len(open)), append(open, file)
			if info, err := file.Stat(); err == nil {
				held += info.Size()
			}
		}
		uris = append(uris, uri)
	}
	return l.sendJob(ctx, c, plan, limits, fetcher.Job{URIs: uris, Sandbox: c.spec.Sandbox}, open)
}

// seesNoFiles reports whether a container's URIs must not be files of the machine. A task group would pass them on to its tasks, which may
// all have images. On Windows, mezzo-fetch has the agent's rights.
func (l *Launcher) seesNoFiles(c *container) bool {
	return l.config.IsolateFetching && (c.spec.Image != nil || c.spec.Idle) || onWindows && c.spec.Image != nil
}

// fetchShared returns a URI's content from the cache.
func (l *Launcher) fetchShared(ctx context.Context, c *container, plan *merged, limits fetchLimits, uri string) (*os.File, error) {
	uid := uint32(os.Geteuid()) //nolint:gosec // never negative
	if plan.owner != nil {
		uid = plan.owner.UID
	}
	return l.cache.open(ctx, newCacheKey(c.spec.Principal, uid, plan.viewName+"\x00"+uri), func(folder string) error {
		err := l.sendJob(ctx, c, plan, limits, fetcher.Job{URIs: []fetcher.URI{{Value: uri, OutputFile: cachedName}}, Sandbox: folder}, nil)
		if ctx.Err() != nil {
			return errGivenUp
		}
		return err
	})
}

// sendJob runs mezzo-fetch until it has finished or ctx ends.
func (l *Launcher) sendJob(ctx context.Context, c *container, plan *merged, limits fetchLimits, job fetcher.Job, open []*os.File) error {
	job.Config, job.Owner, job.Private, job.Environment = l.config.Fetcher, plan.owner, l.config.Namespaces, environmentOf(passedOn)
	job.Config.Memory, job.Charged = limits.memory, len(limits.cgroups) > 0
	if plan.owner == nil && c.spec.Image != nil && l.config.Namespaces { // root in an image can't see the machine's files
		job.Config.FilesAs = l.config.Privileges.FirstID
	}
	job.Sandboxes, job.LogFD, job.View = l.config.Sandboxes, inherited(plan.fetchLog, 0), plan.view
	args, files := []string{"mezzo-fetch", l.config.Instance + "/" + c.id}, append([]*os.File{plan.fetchLog}, open...)
	return l.talkInTime(ctx, args, fetchEnv, limits, files, func(socket io.ReadWriter) error { return runJob(socket, job) })
}

// talkInTime is talkToFetch with a deadline. A server could otherwise keep mezzo-fetch busy forever, with a byte now and then.
func (l *Launcher) talkInTime(ctx context.Context, args, env []string, limits fetchLimits, more []*os.File, talk func(io.ReadWriter) error) error {
	limited, cancel := context.WithTimeout(ctx, cmp.Or(l.config.FetchTimeout, math.MaxInt64))
	defer cancel()
	err := l.talkToFetch(limited, args, env, limits, more, talk)
	if err != nil && ctx.Err() == nil && limited.Err() != nil {
		return fmt.Errorf("it took longer than %v (an operator can raise fetcher_timeout)", l.config.FetchTimeout)
	}
	return err
}

// runJob sends a job to mezzo-fetch and waits for the answer.
func runJob(socket io.ReadWriter, job fetcher.Job) error {
	if err := json.NewEncoder(socket).Encode(job); err != nil {
		return fmt.Errorf("send the URIs to mezzo-fetch: %w", err)
	}
	const longest = 64 << 10
	var answer fetcher.Answer
	if err := json.NewDecoder(io.LimitReader(socket, longest)).Decode(&answer); err != nil {
		return endedTooSoon(job.Config.Memory)
	}
	if answer.NeedsMemory {
		return memory.TooLowError(answer.Error)
	}
	if answer.Error != "" {
		return errors.New(answer.Error)
	}
	return nil
}

// endedTooSoon is the error for a mezzo-fetch that didn't answer.
func endedTooSoon(limit memory.Limit) error {
	return fmt.Errorf("mezzo-fetch ended too soon, probably because %s", limit.Exceeded().Error()) // only probably, so don't try again
}

// environmentOf returns the agent's own variables with these names.
func environmentOf(names []string) map[string]string {
	out := map[string]string{}
	for _, name := range names {
		if value, ok := os.LookupEnv(name); ok {
			out[name] = value
		}
	}
	return out
}
