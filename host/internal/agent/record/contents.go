package record

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
)

// Contents is everything that an agent has recorded.
type Contents struct {
	Frameworks map[string]Framework
	Executors  map[ExecutorID]Executor
	// Tasks are sorted by framework id and task id.
	Tasks []TaskContents
	// Containers are those that haven't ended and those whose sandboxes haven't been removed, by id.
	Containers map[string]Container
	// Checkpoints are the containerizer's records, by container id.
	Checkpoints map[string][]byte
	// Launched are the records of containers that clients have launched, by container id. It's nil without any.
	Launched map[string][]byte
	Epoch    uint64
	// Boot is the machine's boot id when that agent started. It's empty if there were no records.
	Boot string
	// Unread are the keys of the records that couldn't be read, sorted.
	Unread []string
}

// ExecutorID identifies an executor on the agent.
type ExecutorID struct{ Framework, ID string }

// TaskContents is everything that was recorded about one task.
type TaskContents struct {
	Framework, ID string
	Task
	// Updates are sorted, oldest first.
	Updates []Update
	// Acknowledged is how many of the updates are acknowledged.
	Acknowledged int
	// Dropped is the number in the key of the first update.
	Dropped uint64
	// Kill is nil if the task wasn't killed.
	Kill *Kill
}

type taskKey struct{ framework, id string }

// pieces are the records of a task, which may be incomplete.
type pieces struct {
	TaskContents
	keys  []string
	found bool // the Task record has been read
}

// reading is the state of Read.
type reading struct {
	contents Contents
	tasks    map[taskKey]*pieces
	errs     []error
}

var errIDs = errors.New("key has the wrong number of ids")

// value is one of the types of value.go.
type value interface {
	fields() map[protofield.Number]any
}

// Read decodes the values of all keys. It leaves out unreadable records and tasks whose records are incomplete. Their
// keys are in Contents.Unread, and the errors say what's wrong with them. The rest is valid.
func Read(values map[string][]byte) (Contents, []error) {
	r := reading{
		contents: Contents{
			Frameworks: map[string]Framework{}, Executors: map[ExecutorID]Executor{},
			Containers: map[string]Container{}, Checkpoints: map[string][]byte{},
		},
		tasks: map[taskKey]*pieces{},
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if err := r.add(key, values[key]); err != nil {
			r.bad(err, key)
		}
	}
	for _, t := range slices.SortedFunc(maps.Values(r.tasks), func(a, b *pieces) int {
		return cmp.Or(cmp.Compare(a.Framework, b.Framework), cmp.Compare(a.ID, b.ID))
	}) {
		switch {
		case !t.found:
			r.bad(fmt.Errorf("task %q of framework %q has no task record", t.ID, t.Framework), t.keys...)
		case t.Acknowledged > len(t.Updates):
			r.bad(fmt.Errorf("task %q of framework %q: %d updates are acknowledged, but there are only %d", t.ID, t.Framework,
				t.Acknowledged, len(t.Updates)), t.keys...)
		default:
			r.contents.Tasks = append(r.contents.Tasks, t.TaskContents)
		}
	}
	slices.Sort(r.contents.Unread)
	return r.contents, r.errs
}

func (r *reading) bad(err error, keys ...string) {
	r.errs = append(r.errs, fmt.Errorf("record %q: %w", keys[0], err))
	r.contents.Unread = append(r.contents.Unread, keys...)
}

func (r *reading) add(key string, data []byte) error {
	var epoch Epoch
	var boot Boot
	switch prefix, id, _ := strings.Cut(key, "/"); {
	case key == epochKey:
		err := read(data, epoch.fields())
		r.contents.Epoch = epoch.Number
		return err
	case key == bootKey:
		err := read(data, boot.fields())
		r.contents.Boot = boot.ID
		return err
	case prefix+"/" == frameworkPrefix:
		var f Framework
		if err := read(data, f.fields()); err != nil {
			return err
		}
		r.contents.Frameworks[id] = f
	case prefix+"/" == executorPrefix:
		framework, executor, two := strings.Cut(id, "/")
		var e Executor
		if err := read(data, e.fields()); err != nil || !two {
			return cmp.Or(err, errIDs)
		}
		r.contents.Executors[ExecutorID{framework, executor}] = e
	case prefix+"/" == containerPrefix:
		var c Container
		if err := read(data, c.fields()); err != nil {
			return err
		}
		r.contents.Containers[id] = c
	case prefix+"/" == checkpointPrefix:
		r.contents.Checkpoints[id] = data
	case prefix+"/" == launchedPrefix:
		if r.contents.Launched == nil {
			r.contents.Launched = map[string][]byte{}
		}
		r.contents.Launched[id] = data
	default:
		return r.addToTask(key, prefix+"/", data)
	}
	return nil
}

func (r *reading) addToTask(key, prefix string, data []byte) error {
	var (
		task   Task
		update Update
		ack    Acknowledged
		kill   Kill
	)
	target, known := map[string]value{
		taskPrefix: &task, updatePrefix: &update, ackPrefix: &ack, killPrefix: &kill,
	}[prefix]
	if !known {
		return fmt.Errorf("unknown kind of record: %w", ErrNewerFormat)
	}
	ids := strings.Split(strings.TrimPrefix(key, prefix), "/")
	if len(ids) != 2 && (len(ids) != 3 || prefix != updatePrefix) {
		return errIDs
	}
	t := r.tasks[taskKey{ids[0], ids[1]}]
	if t == nil {
		t = &pieces{TaskContents: TaskContents{Framework: ids[0], ID: ids[1]}}
		r.tasks[taskKey{ids[0], ids[1]}] = t
	}
	t.keys = append(t.keys, key)
	if prefix == taskPrefix && len(data) > 0 && data[0] == 1 {
		return r.readTaskV1(t, data)
	}
	if err := read(data, target.fields()); err != nil {
		return err
	}
	switch prefix {
	case taskPrefix:
		t.Task, t.found = task, true
	case updatePrefix:
		if n := t.Dropped + uint64(len(t.Updates)); key != UpdateKey(t.Framework, t.ID, n) {
			return fmt.Errorf("update out of order: the number should be %d", n)
		}
		t.Updates = append(t.Updates, update)
	case ackPrefix:
		t.Acknowledged, t.Dropped = int(min(ack.Count, 1<<31)), ack.Dropped // its key sorts before those of the updates
	case killPrefix:
		t.Kill = &kill
	}
	return nil
}
