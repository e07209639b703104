//go:build unix

// Command executor is a custom executor that uses only the executor API, in protobuf. It runs the data of each task as a line
// of shell, echoes messages, and survives restarts of its agent. docs/frameworks.md#custom-executors says how to launch it.
package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	api "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
)

type executor struct {
	client  http.Client
	running sync.WaitGroup

	mu    sync.Mutex
	kills map[string]context.CancelFunc // of the running tasks, by id
	// updates are those that the agent hasn't acknowledged. Each task gets one at once, so there is no need to keep
	// unacknowledged tasks as well.
	updates []*api.Call_Update
}

func main() {
	x := &executor{kills: map[string]context.CancelFunc{}}
	if socket := os.Getenv("MESOS_DOMAIN_SOCKET"); socket != "" {
		x.client.Transport = &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		}}
	}
	for lost := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		events, err := x.subscribe()
		if err == nil {
			err, lost = x.read(events), time.Now()
		}
		if time.Since(lost) >= recoveryTimeout() {
			log.Fatalf("no agent: %v", err) // the container ends, and the tasks with it
		}
	}
}

// recoveryTimeout returns how long to wait for the agent. It's 0 unless the framework uses checkpoints.
func recoveryTimeout() time.Duration {
	const day = 24 * time.Hour
	units := map[string]time.Duration{"secs": time.Second, "mins": time.Minute, "hrs": time.Hour, "days": day, "weeks": 7 * day}
	n, unit := 0.0, ""
	_, _ = fmt.Sscanf(os.Getenv("MESOS_RECOVERY_TIMEOUT"), "%f%s", &n, &unit)
	return time.Duration(n * float64(units[unit]))
}

// subscribe opens the event stream, and repeats the updates that may have been lost. No new update can overtake them.
func (x *executor) subscribe() (io.ReadCloser, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.post(&api.Call{Type: api.Call_SUBSCRIBE.Enum(), Subscribe: &api.Call_Subscribe{UnacknowledgedUpdates: x.updates}})
}

func (x *executor) read(events io.ReadCloser) error {
	defer events.Close()
	for records := recordio.NewReader(events, 16<<20); ; {
		record, err := records.Next()
		e := &api.Event{}
		if err = cmp.Or(err, proto.Unmarshal(record, e)); err != nil {
			return err
		}
		if x.handle(e); e.GetType() == api.Event_SHUTDOWN {
			x.running.Wait()
			os.Exit(0) //nolint:gocritic // the stream ends with the process
		}
	}
}

func (x *executor) handle(e *api.Event) {
	x.mu.Lock()
	defer x.mu.Unlock()
	switch e.GetType() {
	case api.Event_LAUNCH:
		x.launch(e.GetLaunch().GetTask())
	case api.Event_LAUNCH_GROUP:
		for _, t := range e.GetLaunchGroup().GetTaskGroup().GetTasks() {
			x.launch(t)
		}
	case api.Event_KILL, api.Event_SHUTDOWN:
		for id, kill := range x.kills {
			if e.GetKill() == nil || e.GetKill().GetTaskId().GetValue() == id {
				kill()
			}
		}
	case api.Event_ACKNOWLEDGED:
		x.updates = slices.DeleteFunc(x.updates, func(u *api.Call_Update) bool {
			return bytes.Equal(u.GetStatus().GetUuid(), e.GetAcknowledged().GetUuid())
		})
	case api.Event_MESSAGE:
		x.send(&api.Call{Type: api.Call_MESSAGE.Enum(), Message: &api.Call_Message{Data: e.GetMessage().GetData()}})
	}
}

// launch starts a task. The caller holds the lock.
func (x *executor) launch(t *mesos.TaskInfo) {
	ctx, kill := context.WithCancel(context.Background())
	x.kills[t.GetTaskId().GetValue()] = kill
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", string(t.GetData())) //nolint:gosec // that's its job
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = os.Stdout, os.Stderr, &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, tokenVariable+"=") })
	x.update(t, mesos.TaskState_TASK_RUNNING, "")
	x.running.Go(func() {
		defer kill()
		err := cmd.Run()
		x.mu.Lock()
		defer x.mu.Unlock()
		delete(x.kills, t.GetTaskId().GetValue())
		switch {
		case ctx.Err() != nil:
			x.update(t, mesos.TaskState_TASK_KILLED, "")
		case err != nil:
			x.update(t, mesos.TaskState_TASK_FAILED, err.Error())
		default:
			x.update(t, mesos.TaskState_TASK_FINISHED, "")
		}
	})
}

// update reports a task's state, now or with the next subscription. The caller holds the lock.
func (x *executor) update(t *mesos.TaskInfo, state mesos.TaskState, message string) {
	u := &api.Call_Update{Status: &mesos.TaskStatus{
		TaskId: t.GetTaskId(), State: &state, Message: &message, Source: mesos.TaskStatus_SOURCE_EXECUTOR.Enum(), Uuid: make([]byte, 16),
	}}
	_, _ = rand.Read(u.Status.Uuid)
	x.updates = append(x.updates, u)
	x.send(&api.Call{Type: api.Call_UPDATE.Enum(), Update: u})
}

func (x *executor) send(call *api.Call) {
	if body, err := x.post(call); err != nil {
		log.Printf("%s: %v", call.GetType(), err)
	} else {
		_ = body.Close()
	}
}

const tokenVariable = "MESOS_EXECUTOR_AUTHENTICATION_TOKEN" //nolint:gosec // only its name

func (x *executor) post(call *api.Call) (io.ReadCloser, error) {
	call.FrameworkId = &mesos.FrameworkID{Value: proto.String(os.Getenv("MESOS_FRAMEWORK_ID"))}
	call.ExecutorId = &mesos.ExecutorID{Value: proto.String(os.Getenv("MESOS_EXECUTOR_ID"))}
	body, _ := proto.Marshal(call) // it has all required fields
	req, err := http.NewRequest(http.MethodPost, "http://"+os.Getenv("MESOS_AGENT_ENDPOINT")+"/api/v1/executor", bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	const media = "application/x-protobuf"
	req.Header = http.Header{"Content-Type": {media}, "Accept": {media}, "Authorization": {"Bearer " + os.Getenv(tokenVariable)}}
	resp, err := x.client.Do(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode > http.StatusAccepted {
		defer resp.Body.Close()
		text, _ := io.ReadAll(resp.Body)
		return nil, fmt.Errorf("%s: %s", resp.Status, text)
	}
	return resp.Body, nil
}
