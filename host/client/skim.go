package client

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"slices"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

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

// field is a field of a message. It has either bytes or an integer.
type field struct {
	number  protowire.Number
	bytes   []byte
	integer int32
}

func (s *skimmer) fields(message []byte) func(func(field) bool) {
	return func(yield func(field) bool) {
		for len(message) > 0 && s.err == nil {
			number, kind, size := protowire.ConsumeField(message)
			if size < 0 {
				s.err = protowire.ParseError(size)
				return
			}
			_, _, tag := protowire.ConsumeTag(message)
			f, value := field{number: number}, message[tag:size]
			if message = message[size:]; kind == protowire.BytesType {
				f.bytes, _ = protowire.ConsumeBytes(value)
			} else if kind == protowire.VarintType {
				n, _ := protowire.ConsumeVarint(value)
				f.integer = int32(n) //nolint:gosec // enums have 32 bits
			}
			if !yield(f) {
				return
			}
		}
	}
}

// find returns a field of a message. If it's missing, its number is 0.
func (s *skimmer) find(message []byte, number protowire.Number) (last field) {
	for f := range s.fields(message) {
		if f.number == number {
			last = f
		}
	}
	return last
}

// id returns the value of any kind of ID.
func (s *skimmer) id(message []byte) *string { return new(string(s.find(message, 1).bytes)) }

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
	list := s.find(response, getTasks).bytes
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
	lists := map[protowire.Number][]*mesos.Task{}
	s.encoded = map[*mesos.Task][]byte{}
	for f := range s.fields(list) {
		if f.number == active || f.number == completed || f.number == unreachable {
			t := s.task(f.bytes)
			lists[f.number], s.encoded[t] = append(lists[f.number], t), f.bytes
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
		switch f.number {
		case name:
			t.Name = new(string(f.bytes))
		case taskID:
			t.TaskId = &mesos.TaskID{Value: s.id(f.bytes)}
		case frameworkID:
			t.FrameworkId = &mesos.FrameworkID{Value: s.id(f.bytes)}
		case agentID:
			t.AgentId = &mesos.AgentID{Value: s.id(f.bytes)}
		case state:
			t.State = new(mesos.TaskState(f.integer))
		case status:
			if id := s.find(s.find(f.bytes, containerStatus).bytes, containerID); id.number != 0 {
				container = id.bytes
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
	for next := &id; message != nil; next, message = &(*next).Parent, s.find(message, parent).bytes {
		*next = &mesos.ContainerID{Value: s.id(message)}
	}
	return id
}

// output returns the stream and the bytes of a ProcessIO. They're part of the record.
func (s *skimmer) output(record []byte) (agent.ProcessIO_Data_Type, []byte) {
	const data, stream, content = 2, 1, 2
	message := s.find(record, data).bytes
	return agent.ProcessIO_Data_Type(s.find(message, stream).integer), s.find(message, content).bytes
}
