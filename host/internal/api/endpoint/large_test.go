package endpoint_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
)

// pieces records the size of the largest write.
type pieces struct {
	*httptest.ResponseRecorder
	largest int
}

// Write implements io.Writer.
func (p *pieces) Write(b []byte) (int, error) {
	p.largest = max(p.largest, len(b))
	return p.ResponseRecorder.Write(b)
}

// tasks returns a list of tasks, and a function that returns how many were created so far.
func tasks(field endpoint.Name, n int) (list endpoint.List, created func() int) {
	name, count := strings.Repeat("x", 200), 0
	return endpoint.List{Name: field, Each: func(yield func(proto.Message) bool) {
		for i := range n {
			count++
			if !yield(&mesos.Task{
				Name: &name, TaskId: &mesos.TaskID{Value: proto.String(fmt.Sprint(i))}, FrameworkId: &mesos.FrameworkID{Value: &name},
				AgentId: &mesos.AgentID{Value: &name}, State: mesos.TaskState_TASK_RUNNING.Enum(),
			}) {
				return
			}
		}
	}}, func() int { return count }
}

func respond(media endpoint.Media, part endpoint.Part, failed func() error) (*pieces, error) {
	out := &pieces{ResponseRecorder: httptest.NewRecorder()}
	response := &agent.Response{Type: agent.Response_GET_STATE.Enum()}
	return out, endpoint.Large(out, httptest.NewRequest(http.MethodPost, "/", nil), media, response, part, failed)
}

func noError() error { return nil }

// A long list is created once if there is room, and twice otherwise. The client gets a single message.
func TestLongLists(t *testing.T) { //nolint:paralleltest // see TakeAllPieces
	checkLongLists(t, 1)
	endpoint.TakeAllPieces(t)
	checkLongLists(t, 2)
}

func checkLongLists(t *testing.T, passes int) {
	t.Helper()
	const many, few = 5000, 100
	queued, queuedCreated := tasks("queued_tasks", few)
	launched, launchedCreated := tasks("launched_tasks", many)
	state := endpoint.Part{Name: "get_state", Parts: []endpoint.Part{
		{Name: "get_tasks", Lists: []endpoint.List{queued, launched}}, {Name: "get_executors"},
	}}
	out, err := respond(endpoint.JSON, state, noError)
	if err != nil || out.largest > 1<<20 || out.Body.Len() < many*200 {
		t.Errorf("JSON: got %d bytes in pieces of up to %d, %v", out.Body.Len(), out.largest, err)
	}
	before := launchedCreated()
	out, err = respond(endpoint.Protobuf, state, noError)
	if err != nil || out.largest > 1<<20 || out.Body.Len() < many*200 {
		t.Errorf("protobuf: got %d bytes in pieces of up to %d, %v", out.Body.Len(), out.largest, err)
	}
	if queuedCreated() != 2*few || launchedCreated() != before+passes*many {
		t.Errorf("got %d and %d tasks, want the short list to be created once in each format", queuedCreated(), launchedCreated())
	}
	got := &agent.Response{}
	if err := proto.Unmarshal(out.Body.Bytes(), got); err != nil {
		t.Fatal(err)
	}
	all := got.GetGetState().GetGetTasks()
	if len(all.GetQueuedTasks()) != few || len(all.GetLaunchedTasks()) != many {
		t.Fatalf("got %d and %d tasks, want %d and %d", len(all.GetQueuedTasks()), len(all.GetLaunchedTasks()), few, many)
	}
	for i, task := range all.GetLaunchedTasks() {
		if task.GetTaskId().GetValue() != fmt.Sprint(i) {
			t.Fatalf("task %d has the ID %s", i, task.GetTaskId().GetValue())
		}
	}
	if got.GetType() != agent.Response_GET_STATE || got.GetGetState().GetGetExecutors() == nil {
		t.Errorf("got type %v, or no executors", got.GetType())
	}
	// Not all parsers merge a field that occurs twice, so there must be two fields: `type` and `get_state`.
	fields := 0
	for rest := out.Body.Bytes(); len(rest) > 0; fields++ {
		_, _, n := protowire.ConsumeField(rest)
		if n < 0 {
			t.Fatal(protowire.ParseError(n))
		}
		rest = rest[n:]
	}
	if fields != 2 {
		t.Errorf("got %d fields, want 2", fields)
	}
}

// If elements are missing, the client must not take the response for a whole one.
func TestLargeResponsesThatFail(t *testing.T) { //nolint:paralleltest // see TakeAllPieces
	endpoint.TakeAllPieces(t)
	down := errors.New("the authorizer is down")
	for _, media := range []endpoint.Media{endpoint.JSON, endpoint.Protobuf} {
		short, _ := tasks("queued_tasks", 1)
		part := endpoint.Part{Name: "get_tasks", Lists: []endpoint.List{short}}
		if out, err := respond(media, part, func() error { return down }); !errors.Is(err, down) || out.Body.Len() > 0 {
			t.Errorf("%s: got %d bytes and %v, want only an error", media, out.Body.Len(), err)
		}
	}
	for _, second := range []int{3000, 3001, 2999} {
		long, _ := tasks("queued_tasks", 3000)
		other, _ := tasks("queued_tasks", second)
		uses := 0
		changing := endpoint.List{Name: "queued_tasks", Each: func(yield func(proto.Message) bool) {
			if uses++; uses == 1 {
				long.Each(yield)
			} else {
				other.Each(yield)
			}
		}}
		func() {
			defer func() {
				if aborted := recover() == http.ErrAbortHandler; aborted != (second != 3000) {
					t.Errorf("%d tasks instead of 3,000: aborted is %v", second, aborted)
				}
			}()
			_, _ = respond(endpoint.Protobuf, endpoint.Part{Name: "get_tasks", Lists: []endpoint.List{changing}}, noError)
		}()
	}
}
