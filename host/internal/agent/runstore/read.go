package runstore

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
)

const (
	logSuffix      = ".log"
	snapshotSuffix = ".snapshot"
	partSuffix     = ".part" // for a snapshot that isn't finished
)

// Recovered is what Open found in a folder.
type Recovered struct {
	// Values are the values of all keys.
	Values map[string][]byte
	// Rebooted is true if the machine has rebooted since the last write. Then the last records may be missing.
	Rebooted bool
	// Errors say what couldn't be read, and where. After a strict recovery there are none, unless the machine has
	// rebooted.
	Errors []error
}

// folder lists the files of a store by number.
type folder struct {
	dir       string
	in        map[int]string // the folder that has each file
	snapshots []int          // ascending
	logs      []int          // ascending
	parts     []string       // the paths of unfinished snapshots
}

// listFolder lists the files in several folders as if they were in one. Missing folders count as empty.
func listFolder(dirs ...string) (folder, error) {
	f := folder{dir: dirs[0], in: map[int]string{}}
	for _, dir := range slices.Compact(dirs) {
		entries, err := os.ReadDir(dir)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return f, err
		}
		for _, e := range entries {
			if n, ok := number(e.Name(), logSuffix); ok && f.in[n] == "" {
				f.logs, f.in[n] = append(f.logs, n), dir
			}
			if n, ok := number(e.Name(), snapshotSuffix); ok && f.in[n] == "" {
				f.snapshots, f.in[n] = append(f.snapshots, n), dir
			}
			if strings.HasSuffix(e.Name(), partSuffix) {
				f.parts = append(f.parts, filepath.Join(dir, e.Name()))
			}
		}
	}
	slices.Sort(f.logs)
	slices.Sort(f.snapshots)
	return f, nil
}

func number(name, suffix string) (int, bool) {
	digits, is := strings.CutSuffix(name, suffix)
	n, err := strconv.Atoi(digits)
	return n, is && err == nil && n > 0
}

func (f folder) path(n int, suffix string) string {
	return filepath.Join(cmp.Or(f.in[n], f.dir), fmt.Sprintf("%06d%s", n, suffix))
}

// last returns the highest number in use, or 0.
func (f folder) last() int { return slices.Max(slices.Concat([]int{0}, f.logs, f.snapshots)) }

// read reads the newest snapshot and then the logs after it.
func (f folder) read(opts Options) (Recovered, error) {
	r := reader{opts: opts, out: Recovered{Values: map[string][]byte{}}}
	first := 0
	if len(f.snapshots) > 0 {
		first = f.snapshots[len(f.snapshots)-1]
		if err := r.file(f.path(first, snapshotSuffix), true); err != nil {
			return r.out, err
		}
	}
	next := first + 1
	if first == 0 {
		next = logStep // the first log of a new store
	}
	for _, n := range f.logs {
		if n <= first {
			continue // the snapshot replaces it, but a crash prevented its removal
		}
		if n != next {
			r.bad(f.path(next, logSuffix), 0, errMissing)
		}
		if err := r.file(f.path(n, logSuffix), false); err != nil {
			return r.out, err
		}
		next = n + logStep
	}
	if first != 0 && next == first+1 {
		r.bad(f.path(next, logSuffix), 0, errMissing) // a log is always created before the snapshot that precedes it
	}
	r.out.Rebooted = r.boot != "" && r.boot != opts.Boot
	if opts.Strict && !r.out.Rebooted && len(r.out.Errors) > 0 {
		return r.out, fmt.Errorf("%w (set strict = false to skip unreadable records)", errors.Join(r.out.Errors...))
	}
	return r.out, nil
}

// reader collects the values from several files.
type reader struct {
	opts Options
	out  Recovered
	boot string // of the newest file
}

// file reads a file as far as possible. It returns an error only if the store must not be opened, even if Strict is
// off.
func (r *reader) file(path string, whole bool) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // only read
	return r.parse(path, bufio.NewReader(f), whole)
}

// parse reads the contents of a file. If whole is set, the end can't be missing, as it can at the end of a log.
// It keeps only one frame in memory, because the files can be three times as large as the values.
func (r *reader) parse(path string, in io.Reader, whole bool) error {
	var data bytes.Buffer
	if err := cmp.Or(copyUpTo(&data, in, int64(len(magic))), copyFrame(&data, in)); err != nil {
		return err
	}
	h, _, err := readHeader(data.Bytes())
	switch {
	case errors.Is(err, record.ErrNewerFormat):
		return fmt.Errorf("read %s: %w", path, err)
	case errors.Is(err, errCut) && !whole:
		return nil // the agent was killed while it created the file
	case err != nil:
		r.bad(path, 0, err)
		return nil
	case h.Instance != r.opts.Instance:
		return fmt.Errorf("read %s: it belongs to the work directory with instance %s, and this one has %s", path, h.Instance, r.opts.Instance)
	}
	r.boot = h.Boot
	for offset := data.Len(); ; offset += data.Len() {
		data.Reset()
		if err := copyFrame(&data, in); err != nil || data.Len() == 0 {
			return err
		}
		payload, _, err := nextFrame(data.Bytes())
		if err == nil {
			err = eachOp(payload, r.apply)
		}
		if err != nil {
			if !errors.Is(err, errCut) || whole {
				r.bad(path, offset, err)
			}
			return nil // the start of the next record is unknown
		}
	}
}

func (r *reader) bad(path string, offset int, err error) {
	r.out.Errors = append(r.out.Errors, fmt.Errorf("read %s at byte %d: %w", path, offset, err))
}

func (r *reader) apply(op record.Op) {
	if op.Value == nil {
		delete(r.out.Values, op.Key)
		return
	}
	r.out.Values[op.Key] = bytes.Clone(op.Value) // the next frame overwrites it
}
