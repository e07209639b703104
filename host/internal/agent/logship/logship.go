// Package logship sends the output of containers to logger plugins. It reads the files stdout and stderr in the sandboxes, so
// containers never wait for a logger, and it records how far it has come, so the next agent continues there.
//
// It imports the SDK, and a few packages in internal.
package logship

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/mezzo-cluster/mezzo/internal/encoding/jsonfile"
	"github.com/mezzo-cluster/mezzo/internal/encoding/jsonhead"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
	"github.com/mezzo-cluster/mezzo/internal/turn"
	"github.com/mezzo-cluster/mezzo/sdk/logger"
)

const (
	// maxCalls is how many calls a logger gets at a time for the containers of one principal.
	maxCalls = 8
	// maxLabels and maxLabelBytes limit the labels of each call. They're decoded and encoded for every piece of output, so thousands of tiny
	// ones would starve the rest of the agent.
	maxLabels, maxLabelBytes = 256, 16 << 10
)

// Shipper sends output to one logger. It is safe for concurrent use.
type Shipper struct {
	to     logger.Logger
	folder string
	log    *slog.Logger
	// slots has a channel for each principal, which limits its calls in progress and the memory that they need. Its containers
	// take turns, and never wait for those of others.
	slots sync.Map
	// decoding lets only one container of each principal load its labels at a time. A task can cause that work with each byte that it prints,
	// and could otherwise keep all of the agent's CPUs busy.
	decoding turn.Lines
	buffers  sync.Pool
	warning  rate.Sometimes
	jobs     sync.Map // the channel end of each job, by container ID
	running  sync.WaitGroup
}

// New returns a Shipper that keeps its records in a folder. It makes the folder when it needs it.
func New(to logger.Logger, folder string, log *slog.Logger) *Shipper {
	s := &Shipper{to: to, folder: folder, log: log, warning: rate.Sometimes{Interval: time.Minute}}
	s.buffers.New = func() any { return new([logger.MaxData]byte) }
	return s
}

// Follow sends a new container's output in the background, until ctx ends or all of it is sent after End. The principal is
// the container's, and may be empty.
func (s *Shipper) Follow(ctx context.Context, c logger.Container, principal, sandbox string) error {
	c.Labels = fitting(c.Labels)
	r := record{Container: c, Principal: principal, Sandbox: sandbox, Streams: [2]position{{Stream: logger.Stdout}, {Stream: logger.Stderr}}}
	if err := s.save(r); err != nil {
		return fmt.Errorf("record the container for a logger: %w", err)
	}
	s.start(ctx, s.newJob(r, len(c.Labels) > 0))
	return nil
}

// End says that a container writes no more output. It doesn't wait, and ignores unknown containers.
func (s *Shipper) End(id string) {
	if end, ok := s.jobs.LoadAndDelete(id); ok {
		close(end.(chan struct{}))
	}
}

// Recover continues what an earlier agent has begun. It returns the IDs of the containers, each of which needs an End.
func (s *Shipper) Recover(ctx context.Context) (ids []string) {
	entries, err := os.ReadDir(s.folder)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.log.Error("output of earlier containers not sent to the logger", "error", err)
	}
	for _, e := range entries {
		path := filepath.Join(s.folder, e.Name())
		r, labeled, err := loadBrief(path)
		if err != nil || path != s.path(r) {
			s.log.Warn("unfinished record of a logger removed", "file", path, "error", errors.Join(err, os.Remove(path)))
			continue
		}
		ids = append(ids, r.Container.ID)
		defer s.start(ctx, s.newJob(r, labeled)) // once the unfinished files are gone
	}
	return ids
}

// Wait returns when all work has stopped. End the contexts first.
func (s *Shipper) Wait() { s.running.Wait() }

func (s *Shipper) newJob(r record, labeled bool) *job {
	j := &job{Shipper: s, record: r, labeled: labeled, saved: r.Streams, end: make(chan struct{})}
	slots, _ := s.slots.LoadOrStore(r.Principal, make(chan struct{}, maxCalls))
	j.Container.Labels, j.calls = nil, slots.(chan struct{})
	return j
}

func (s *Shipper) start(ctx context.Context, j *job) {
	s.jobs.Store(j.Container.ID, j.end)
	s.running.Go(func() { j.run(ctx) })
}

// record is what the next agent needs to continue with a container.
type record struct {
	Container logger.Container `json:"container"`
	Principal string           `json:"principal,omitempty"`
	Sandbox   string           `json:"sandbox"`
	Streams   [2]position      `json:"streams"`
}

func (s *Shipper) path(r record) string { return filepath.Join(s.folder, r.Container.ID+".json") }

// stored is a record in its file. The labels come last, so that loadBrief can skip them. Earlier releases kept them in Container.
type stored struct {
	record
	Labels map[string]string `json:"labels,omitempty"`
}

// loadBrief reads a record, but doesn't decode its labels. A tenant can leave thousands of records with hundreds of labels each,
// which would slow down the agent's restart.
func loadBrief(path string) (r record, labeled bool, err error) {
	more, err := jsonhead.Read(path, map[string]any{"container": &r.Container, "principal": &r.Principal, "sandbox": &r.Sandbox, "streams": &r.Streams})
	return r, more || len(r.Container.Labels) > 0, err
}

func loadLabels(path string) (map[string]string, error) {
	var r stored
	err := jsonfile.Read(path, &r)
	if r.Labels == nil {
		return r.Container.Labels, err
	}
	return r.Labels, err
}

// save writes a record. Like the output itself, it survives the agent, but perhaps not the machine.
func (s *Shipper) save(r record) error {
	labels := r.Container.Labels
	r.Container.Labels = nil
	data, err := json.Marshal(stored{r, labels})
	if err = cmp.Or(err, os.MkdirAll(s.folder, 0o700)); err != nil {
		return err
	}
	return atomicfile.WriteUnsynced(s.path(r), data)
}

// fitting returns the labels that fit into a call.
func fitting(labels map[string]string) map[string]string {
	out, room := map[string]string{}, maxLabelBytes
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		if size := len(key) + len(labels[key]); size <= room && len(out) < maxLabels {
			out[key], room = labels[key], room-size
		}
	}
	return out
}
