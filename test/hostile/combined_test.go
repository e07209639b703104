//go:build linux

package hostile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/hosttest"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// combinedAttack uses up the limits of one host together. It registers agents until the master refuses, leaves registrations
// unfinished, and floods the master on the remaining connections.
func combinedAttack(t *testing.T, address string, plain, withLong []byte) {
	t.Helper()
	var resources []*mesos.Resource
	for n := range 2000 {
		resources = append(resources, cluster.Scalar(fmt.Sprint(n), 1))
	}
	chunks := 0
	fill(t, address, &mesos.TaskInfo{Resources: resources}, &chunks, 3, true)
	large := &mesos.TaskInfo{Labels: labels(8 << 10)}
	for range 30 {
		if !fill(t, address, large, &chunks, 5, true) {
			break
		}
	}
	fill(t, address, &mesos.TaskInfo{Resources: resources}, &chunks, 500, false)
	for range 3 {
		fill(t, address, large, &chunks, 20, false)
	}
	flood(t, address, plain, withLong)
}

// fill sends a registration with chunks of tasks, and reports whether the master has accepted it.
func fill(t *testing.T, address string, task *mesos.TaskInfo, sent *int, chunks int, finish bool) bool {
	t.Helper()
	name := fmt.Sprint("fill-", *sent)
	a, err := dialMaster(t, address, name)
	if err != nil {
		t.Errorf("connect: %v", err)
		return false
	}
	framework := &mesos.FrameworkInfo{Id: &mesos.FrameworkID{Value: &name}, Name: &name, User: new("nobody"), Checkpoint: new(true)}
	err = a.register(&hosttest.Register{AgentInfo: encoded(t, &mesos.AgentInfo{Hostname: &name}), FrameworkInfos: [][]byte{encoded(t, framework)}})
	task.Name, task.AgentId = &name, &mesos.AgentID{Value: &name}
	status := &mesos.TaskStatus{TaskId: &mesos.TaskID{Value: &name}, State: mesos.TaskState_TASK_RUNNING.Enum(), Message: new(strings.Repeat("x", 3000))}
	statuses := [][]byte{encoded(t, status)}
	for n := 0; n < chunks && err == nil; n++ {
		*sent++
		chunk := &hosttest.Register{Last: finish && n == chunks-1}
		for i := range max(1, 100-len(task.Resources)) {
			task.TaskId = &mesos.TaskID{Value: new(fmt.Sprint(n, "-", i))}
			chunk.Tasks = append(chunk.Tasks, &hosttest.Task{
				FrameworkId: name, TaskInfo: encoded(t, task), LatestState: int32(status.GetState()), Statuses: statuses,
			})
		}
		err = a.register(chunk)
	}
	if err == nil && finish {
		err = a.answer()
		a.close()
	}
	if err != nil && !strings.Contains(err.Error(), "max_agents_per_certificate") {
		t.Errorf("register: %v", err)
	}
	return err == nil
}

// floods returns two payloads. plain has short messages with many parts, followed by a message that never ends. withLong also has a long
// message in between.
func floods(t *testing.T) (plain, withLong []byte) {
	t.Helper()
	status := &mesos.TaskStatus{TaskId: &mesos.TaskID{Value: new("t")}, State: mesos.TaskState_TASK_RUNNING.Enum()}
	status.ContainerStatus = &mesos.ContainerStatus{NetworkInfos: slices.Repeat([]*mesos.NetworkInfo{{}}, 4000)}
	update := &hosttest.StatusUpdate{FrameworkId: "none", Status: encoded(t, status), Uuid: make([]byte, 16)}
	short := bytes.Repeat(frame(t, &hosttest.ToMaster{Body: &hosttest.ToMaster_Update{Update: update}}), 10)
	long := &hosttest.Register{Tasks: append(slices.Repeat([]*hosttest.Task{{}}, 50_000), &hosttest.Task{Proof: make([]byte, 7<<20)})}
	endless := append(binary.BigEndian.AppendUint32(nil, hosttest.MaxPrompt), make([]byte, hosttest.MaxPrompt-1)...)
	// The master refuses an empty registration, once it has handled all earlier messages.
	last := frame(t, &hosttest.ToMaster{Body: &hosttest.ToMaster_Register{Register: &hosttest.Register{Last: true}}})
	first := frame(t, &hosttest.ToMaster{Body: &hosttest.ToMaster_Register{Register: long}})
	return slices.Concat(short, last, endless), slices.Concat(short, first, last, endless)
}

// flood sends the results of floods on many connections.
func flood(t *testing.T, address string, plain, withLong []byte) {
	t.Helper()
	var all sync.WaitGroup
	for n := range 30 {
		a, err := dialMaster(t, address, fmt.Sprint("flood-", n))
		if err != nil {
			t.Errorf("connection %d: %v", n, err)
			break
		}
		data := plain
		if n < 3 {
			data = withLong
		}
		all.Go(func() {
			_ = a.conn.SetWriteDeadline(time.Now().Add(cluster.Timeout))
			if _, err := a.conn.Write(data); err != nil {
				t.Errorf("flood: %v", err)
			}
			_ = a.answer()
		})
	}
	all.Wait()
}
