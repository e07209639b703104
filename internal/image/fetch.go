package image

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os/exec"
	"path/filepath"
	"runtime"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/sys/memory"
)

// Command describes how to run mezzo-fetch.
type Command struct {
	Path      string
	Args, Env []string
}

// Runner starts mezzo-fetch in isolation, calls talk with its standard input and output, and then kills it. Reads and
// writes must fail once ctx ends.
type Runner func(ctx context.Context, c Command, talk func(io.ReadWriter) error) error

// Run is a Runner that starts mezzo-fetch as a child process. mezzo-fetch limits its own memory, and exits when its parent does.
func Run(ctx context.Context, c Command, talk func(io.ReadWriter) error) error {
	ctx, kill := context.WithCancel(ctx)
	defer kill()
	cmd := exec.CommandContext(ctx, c.Path) //nolint:gosec // the path comes from the agent, not from a task
	cmd.Args, cmd.Env, cmd.Dir = c.Args, c.Env, filepath.Dir(c.Path)
	setApart(cmd)
	var pipes struct {
		io.Reader
		io.Writer
	}
	var err error
	if pipes.Writer, err = cmd.StdinPipe(); err == nil {
		pipes.Reader, err = cmd.StdoutPipe()
	}
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return fmt.Errorf("start mezzo-fetch: %w", err)
	}
	err = talk(pipes)
	kill()
	_ = cmd.Wait() // the exit status doesn't matter: mezzo-fetch has answered, or talk has failed
	return err
}

type fetcher struct {
	run            Runner
	path, instance string
	timeout        time.Duration
	env            []string // the agent's environment
}

// pull pulls an image. mezzo-fetch keeps the image's layers locked until it exits, which happens after deliver returns.
func (f *fetcher) pull(ctx context.Context, job Job, progress func(string), deliver func(*Image) error) error {
	job.Environment = map[string]string{}
	for _, name := range []string{"HTTP_PROXY", "http_proxy", "HTTPS_PROXY", "https_proxy", "NO_PROXY", "no_proxy", "SSL_CERT_FILE", "SSL_CERT_DIR"} {
		if value, set := lookUpEnv(f.env, name); set {
			job.Environment[name] = value
		}
	}
	return f.do(ctx, "pull", job, job.Memory, progress, func(last Update) error {
		if last.Image == nil {
			return errors.New("mezzo-fetch returned no image")
		}
		return deliver(last.Image)
	})
}

func (f *fetcher) copy(ctx context.Context, job CopyJob) error {
	return f.do(ctx, "copy", job, job.Memory, func(string) {}, func(Update) error { return nil })
}

// do runs mezzo-fetch until the job is done, ctx ends or the timeout expires. It calls the finish callback with the
// last update, and only then stops mezzo-fetch.
func (f *fetcher) do(ctx context.Context, kind string, job any, limit memory.Limit, progress func(string), finish func(Update) error) error {
	limited, cancel := context.WithTimeout(ctx, cmp.Or(f.timeout, math.MaxInt64))
	defer cancel()
	threads := fmt.Sprint("GOMAXPROCS=", min(runtime.NumCPU(), 4)) // Go uses extra memory for each CPU
	c := Command{Path: f.path, Args: []string{"mezzo-fetch", f.instance + "/image", kind}, Env: []string{threads}}
	err := f.run(limited, c, func(socket io.ReadWriter) error {
		if err := json.NewEncoder(socket).Encode(job); err != nil {
			return fmt.Errorf("send the job to mezzo-fetch: %w", err)
		}
		last, err := lastUpdate(socket, limit, progress)
		if err = cmp.Or(context.Cause(ctx), err); err != nil {
			return err
		}
		return finish(last)
	})
	if err != nil && ctx.Err() == nil && limited.Err() != nil {
		return fmt.Errorf("it took longer than %v (an operator can raise fetcher_timeout)", f.timeout)
	}
	return err
}

// lastUpdate reads mezzo-fetch's updates, passes on the progress lines, and returns the final update.
func lastUpdate(socket io.Reader, limit memory.Limit, progress func(string)) (Update, error) {
	const longest = 16 << 20
	limited := &io.LimitedReader{R: socket}
	for decoder := json.NewDecoder(limited); ; {
		limited.N = longest
		var u Update
		switch err := decoder.Decode(&u); {
		case err != nil:
			return u, fmt.Errorf("mezzo-fetch ended too soon, probably because %w", limit.Exceeded())
		case u.DiskFull:
			return u, diskFullError{errors.New(u.Error)}
		case u.Error != "":
			return u, errors.New(u.Error)
		case u.Progress == "":
			return u, nil
		}
		progress(u.Progress)
	}
}
