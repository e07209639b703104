// Package decisionlog writes an authorizer's decisions to a file or sends them to a server, in the format of OPA's decision
// logs. Decisions never wait for it. It imports only the SDK.
package decisionlog

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/authorizer-opa/remote"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// Config is the decision_log {} block.
type Config struct {
	remote.Config

	File       string    `config:"file" doc:"File that gets a line of JSON for each decision. A relative path starts in the plugin's data folder. Set this or url, which gets POST requests with gzipped JSON arrays, as from OPA."`
	MaxSize    sdk.Bytes `config:"max_size" default:"256MiB" min:"1MiB" doc:"Size at which the file replaces FILE.1, and a new one begins."`
	Mask       []string  `config:"mask" doc:"JSON pointers to values to leave out, such as /input/subject/claims/email or /input/object/labels. If your reasons quote such values, add /result/reason."`
	OnlyDenied bool      `config:"only_denied" default:"false" doc:"Leave out what is allowed."`
}

// Limits in bytes: on all entries that wait, on those of one principal, and on those that are written at once.
const (
	maxWaiting = 32 << 20
	maxOwn     = 4 << 20
	maxBatch   = 512 << 10
)

// gather is how long entries are collected before they're written.
const gather = 200 * time.Millisecond

// Log is a decision log. It is safe for concurrent use. A nil Log records nothing.
type Log struct {
	config Config
	labels map[string]string
	write  func(context.Context, [][]byte) error
	log    *slog.Logger
	stop   context.CancelFunc
	done   chan struct{}

	mu      sync.Mutex
	waiting []line
	size    int
	own     map[string]int
	dropped int
	// problem is why the last write failed. changed is closed and replaced when it changes.
	problem string
	changed chan struct{}
}

type line struct {
	principal string
	json      []byte
}

// New starts a log, or returns nil if c is nil. Its errors refer to the block decision_log.
func New(c *Config, h sdk.Host) (_ *Log, err error) {
	if c == nil {
		return nil, nil //nolint:nilnil // see above
	}
	if err := checkMask(c.Mask); err != nil {
		return nil, sdk.ConfigError(err, "decision_log", "mask")
	}
	host, _ := os.Hostname()
	l := &Log{config: *c, labels: map[string]string{"host": host}, log: h.Logger, done: make(chan struct{}), own: map[string]int{}}
	l.changed = make(chan struct{})
	switch {
	case (c.File == "") == (c.URL == ""):
		err = sdk.ConfigError(errors.New("set either file or url"), "decision_log")
	case c.File != "":
		l.write, err = toFile(*c, h)
	default:
		l.write, err = toServer(c.Config)
	}
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	l.stop = stop
	go l.run(ctx)
	return l, nil
}

// Close tries once more to write what is waiting.
func (l *Log) Close() error {
	if l == nil {
		return nil
	}
	l.stop()
	<-l.done
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	return l.flush(ctx)
}

// Problem returns why entries can't be written, or "" if they can. The channel is closed when the answer changes.
func (l *Log) Problem() (problem string, changed <-chan struct{}) {
	if l == nil {
		return "", nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.problem, l.changed
}

func (l *Log) setProblem(problem string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if problem != l.problem {
		close(l.changed)
		l.problem, l.changed = problem, make(chan struct{})
	}
}

// add queues an entry if there is room. Each principal has its own, so that nobody can push out the entries of others.
func (l *Log) add(principal string, encode func() []byte) {
	l.mu.Lock()
	full := l.size >= maxWaiting || l.own[principal] >= maxOwn
	if full {
		l.dropped++
	}
	l.mu.Unlock()
	if full {
		return
	}
	entry := encode()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting, l.size = append(l.waiting, line{principal, entry}), l.size+len(entry)
	l.own[principal] += len(entry)
}

func (l *Log) run(ctx context.Context) {
	defer close(l.done)
	pause := backoff.Backoff{First: gather, Last: 30 * time.Second}
	for pause.Wait(ctx) == nil {
		if err := l.flush(ctx); err == nil {
			pause.Reset()
			l.setProblem("")
		} else if ctx.Err() == nil {
			l.setProblem(err.Error())
			l.log.Warn("decisions not logged yet; trying again", "error", err)
		}
	}
}

func (l *Log) flush(ctx context.Context) error {
	for {
		batch, dropped := l.next()
		if dropped > 0 {
			l.log.Error("decisions are missing from the decision log, because it can't keep up", "dropped", dropped)
		}
		if len(batch) == 0 {
			return nil
		}
		if err := l.write(ctx, batch); err != nil {
			return err
		}
		l.remove(len(batch))
	}
}

// next returns the oldest entries, and how many were dropped since the last call.
func (l *Log) next() (batch [][]byte, dropped int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, size := 0, 0; i < len(l.waiting) && size < maxBatch; i++ {
		batch, size = append(batch, l.waiting[i].json), size+len(l.waiting[i].json)
	}
	dropped, l.dropped = l.dropped, 0
	return batch, dropped
}

func (l *Log) remove(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.waiting[:n] {
		l.size -= len(e.json)
		if l.own[e.principal] -= len(e.json); l.own[e.principal] == 0 {
			delete(l.own, e.principal)
		}
	}
	clear(l.waiting[:n])
	l.waiting = l.waiting[n:]
}
