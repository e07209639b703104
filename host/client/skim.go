package client

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"iter"
	"net/http"
	"slices"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/mesosjson"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// Protobuf sets up its codecs by reflection when they're first used, which would take a sixth of the time of `mezzo exec`. So that
// command sends JSON, whose encoders are generated, and picks the few fields that it needs out of the responses.
// Other commands that look for one task skim the list, too, and decode only that task.

// postQuickly is like leader.Post, but sends JSON if it can. JSON has only UTF-8, and the arguments of a command can have any bytes.
func postQuickly(path string, call proto.Message) (leader.Request, error) {
	body, err := mesosjson.Marshal(call)
	if err != nil || bytes.ContainsRune(body, utf8.RuneError) {
		return leader.Post(path, call)
	}
	header := http.Header{"Content-Type": {"application/json"}, "Accept": {leader.Protobuf}}
	return leader.Request{Method: http.MethodPost, Path: path, Header: header, Body: body}, nil
}

// skimmer reads encoded messages. After the first error, it finds no more fields.
type skimmer struct {
	err error
	// encoded has the whole description of each task that was skimmed.
	encoded map[*mesos.Task][]byte
}

// fields yields the fields of a message, and remembers if it's malformed.
func (s *skimmer) fields(message []byte) iter.Seq[protofield.Field] {
	return func(yield func(protofield.Field) bool) {
		f := protofield.Scan(message)
		for s.err == nil && f.Next() {
			if !yield(f.Field) {
				return
			}
		}
		s.err = cmp.Or(s.err, f.Err())
	}
}

// find returns a field of a message. If it's missing, its number is 0.
func (s *skimmer) find(message []byte, number protofield.Number) (last protofield.Field) {
	for f := range s.fields(message) {
		if f.Number == number {
			last = f
		}
	}
	return last
}

// id returns the value of any kind of ID.
func (s *skimmer) id(message []byte) *string { return new(string(s.find(message, 1).Bytes())) }

// encodedTasks returns the GetTasks in the response to GET_TASKS.
func (c *Client) encodedTasks(ctx context.Context) ([]byte, error) {
	const getTasks = 13
	req, err := postQuickly("/api/v1", &master.Call{Type: master.Call_GET_TASKS.Enum()})
	if err != nil {
		return nil, err
	}
	response, err := c.ask(ctx, nil, req)
	if err != nil {
		return nil, err
	}
	var s skimmer
	list := s.find(response, getTasks).Bytes()
	return list, decodingTasks(s.err)
}

// decodingTasks adds context to an error, unless it's nil.
func decodingTasks(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("decode response to GET_TASKS: %w", err)
}

// skimTasks returns all tasks that the user may see, with only what it takes to find one and its container. The skimmer can add the rest.
func (c *Client) skimTasks(ctx context.Context) ([]*mesos.Task, *skimmer, error) {
	list, err := c.encodedTasks(ctx)
	if err != nil {
		return nil, nil, err
	}
	s := &skimmer{}
	tasks := s.tasks(list)
	return tasks, s, decodingTasks(s.err)
}

// tasks returns the tasks of a GetTasks in the same order as Tasks.All.
func (s *skimmer) tasks(list []byte) []*mesos.Task {
	const active, completed, unreachable = 2, 3, 5
	lists := map[protofield.Number][]*mesos.Task{}
	s.encoded = map[*mesos.Task][]byte{}
	for f := range s.fields(list) {
		if f.Number == active || f.Number == completed || f.Number == unreachable {
			t := s.task(f.Bytes())
			lists[f.Number], s.encoded[t] = append(lists[f.Number], t), f.Bytes()
		}
	}
	return slices.Concat(lists[active], lists[unreachable], lists[completed])
}

// whole returns all fields of a task that was skimmed.
func (s *skimmer) whole(skimmed *mesos.Task) (*mesos.Task, error) {
	t := &mesos.Task{}
	return t, decodingTasks(proto.Unmarshal(s.encoded[skimmed], t))
}

func (s *skimmer) task(message []byte) *mesos.Task {
	const name, taskID, frameworkID, agentID, state, status = 1, 2, 3, 5, 6, 8
	const containerStatus, containerID = 13, 4 // fields of TaskStatus and ContainerStatus
	t := &mesos.Task{}
	var container []byte
	for f := range s.fields(message) {
		switch f.Number {
		case name:
			t.Name = new(string(f.Bytes()))
		case taskID:
			t.TaskId = &mesos.TaskID{Value: s.id(f.Bytes())}
		case frameworkID:
			t.FrameworkId = &mesos.FrameworkID{Value: s.id(f.Bytes())}
		case agentID:
			t.AgentId = &mesos.AgentID{Value: s.id(f.Bytes())}
		case state:
			t.State = new(mesos.TaskState(f.Varint())) //nolint:gosec // enums have 32 bits
		case status:
			if id := s.find(s.find(f.Bytes(), containerStatus).Bytes(), containerID); id.Number != 0 {
				container = id.Bytes()
			}
		}
	}
	if container != nil {
		t.Statuses = []*mesos.TaskStatus{{ContainerStatus: &mesos.ContainerStatus{ContainerId: s.containerID(container)}}}
	}
	return t
}

func (s *skimmer) containerID(message []byte) (id *mesos.ContainerID) {
	const parent = 2
	for next := &id; message != nil; next, message = &(*next).Parent, s.find(message, parent).Bytes() {
		*next = &mesos.ContainerID{Value: s.id(message)}
	}
	return id
}

// output returns the stream and the bytes of a ProcessIO. They're part of the record.
func (s *skimmer) output(record []byte) (agent.ProcessIO_Data_Type, []byte) {
	const data, stream, content = 2, 1, 2
	message := s.find(record, data).Bytes()
	return agent.ProcessIO_Data_Type(s.find(message, stream).Varint()), s.find(message, content).Bytes() //nolint:gosec // enums have 32 bits
}
