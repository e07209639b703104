package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"syscall"
	"uuid"

	"github.com/mezzo-cluster/mezzo/sdk/framework"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
)

// maxOutputRecord limits a record of a container's output, in bytes.
const maxOutputRecord = 4 << 20

// Container is a container on an agent. It is safe for concurrent use.
type Container struct {
	client *Client
	agent  *Agent
	id     *mesos.ContainerID
}

// Container returns the container that a task runs in. The task needs its statuses.
func (c *Client) Container(task *mesos.Task) (*Container, error) {
	for _, s := range slices.Backward(task.GetStatuses()) {
		if id := s.GetContainerStatus().GetContainerId(); id != nil && !framework.IsTerminal(task.GetState()) {
			return &Container{client: c, agent: AgentOf(task), id: id}, nil
		}
	}
	return nil, fmt.Errorf("task %q isn't running: its state is %s", task.GetTaskId().GetValue(), task.GetState())
}

// At returns the same container, with another way to its agent.
func (c *Container) At(a *Agent) *Container { return &Container{client: c.client, agent: a, id: c.id} }

// Size is the size of a terminal, in characters.
type Size struct{ Rows, Columns uint16 }

// Info returns the description of a terminal of this size.
func (s Size) Info() *mesos.TTYInfo {
	return &mesos.TTYInfo{WindowSize: &mesos.TTYInfo_WindowSize{Rows: new(uint32(s.Rows)), Columns: new(uint32(s.Columns))}}
}

// Command is a program to run in a container.
type Command struct {
	// Arguments start with the program, so there must be at least one.
	Arguments []string
	// Environment is added to the container's.
	Environment map[string]string
	// User is empty for the container's.
	User string
	// Terminal is nil for a command without one.
	Terminal *Size
	// NoInput ends the command's input at once.
	NoInput bool
}

func (c Command) info() *mesos.CommandInfo {
	info := &mesos.CommandInfo{Shell: new(false), Value: &c.Arguments[0], Arguments: c.Arguments, Environment: &mesos.Environment{}}
	if c.User != "" {
		info.User = &c.User
	}
	for _, name := range slices.Sorted(maps.Keys(c.Environment)) {
		info.Environment.Variables = append(info.Environment.Variables, &mesos.Environment_Variable{Name: &name, Value: new(c.Environment[name])})
	}
	return info
}

// Exec starts a command in the container. The command is killed when ctx ends or the Process is closed. Its input stays open until
// Input.EOF is called, unless the command has NoInput.
func (c *Container) Exec(ctx context.Context, command Command) (*Process, error) {
	id := &mesos.ContainerID{Value: new("exec-" + uuid.New().String()), Parent: c.id}
	nested := &Container{client: c.client, agent: c.agent, id: id}
	session := &agent.Call_LaunchNestedContainerSession{ContainerId: nested.id, Command: command.info()}
	if command.Terminal != nil {
		session.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), TtyInfo: command.Terminal.Info()}
	}
	query := "?status=true&input=" + strconv.FormatBool(!command.NoInput)
	return nested.open(ctx, query, &agent.Call{Type: agent.Call_LAUNCH_NESTED_CONTAINER_SESSION.Enum(), LaunchNestedContainerSession: session})
}

// Attach connects to the output of the container's own command, until ctx ends or the Process is closed.
func (c *Container) Attach(ctx context.Context) (*Process, error) { return c.attach(ctx, "") }

// Replay is like Attach, but starts with the output that the command has already written.
func (c *Container) Replay(ctx context.Context) (*Process, error) {
	return c.attach(ctx, "?replay=true")
}

func (c *Container) attach(ctx context.Context, query string) (*Process, error) {
	return c.open(ctx, query, &agent.Call{
		Type: agent.Call_ATTACH_CONTAINER_OUTPUT.Enum(), AttachContainerOutput: &agent.Call_AttachContainerOutput{ContainerId: c.id},
	})
}

// open makes a call whose response is the container's output.
func (c *Container) open(ctx context.Context, query string, call *agent.Call) (*Process, error) {
	req, err := postQuickly("/api/v1"+query, call)
	if err != nil {
		return nil, err
	}
	resp, err := c.post(ctx, req)
	if err != nil {
		return nil, err
	}
	return &Process{Container: c, response: resp}, nil
}

// post sends a request to the agent's API, and returns the response if it's a success. The caller closes its body.
func (c *Container) post(ctx context.Context, req leader.Request) (*http.Response, error) {
	resp, err := c.client.sendAgent(ctx, c.agent, req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode/100 != 2 {
		_, err = leader.Read(resp)
		return nil, err
	}
	return resp, nil
}

// Process is a running command whose output the client receives.
type Process struct {
	*Container
	response *http.Response
}

// Output copies the command's output until that ends. With a terminal, all of it goes to stdout. Call it only once.
func (p *Process) Output(stdout, stderr io.Writer) error {
	records := recordio.NewReader(p.response.Body, maxOutputRecord)
	var s skimmer
	for {
		record, err := records.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return leader.Away(fmt.Errorf("lost the connection to the task's agent: %w", err))
		}
		switch stream, data := s.output(record); {
		case s.err != nil:
			return fmt.Errorf("decode output: %w", s.err)
		case stream == agent.ProcessIO_Data_STDOUT:
			_, err = stdout.Write(data)
		case stream == agent.ProcessIO_Data_STDERR:
			_, err = stderr.Write(data)
		}
		if err != nil {
			return fmt.Errorf("write output: %w", err)
		}
	}
}

// Close stops receiving output.
func (p *Process) Close() { _ = p.response.Body.Close() }

// Wait waits for the end of the container's command. It returns the exit code that a shell would report.
func (c *Container) Wait(ctx context.Context) (code int, err error) {
	r, err := c.client.agentCall(ctx, c.agent, &agent.Call{
		Type: agent.Call_WAIT_CONTAINER.Enum(), WaitContainer: &agent.Call_WaitContainer{ContainerId: c.id},
	})
	if err != nil {
		return 0, err
	}
	end := r.GetWaitContainer()
	if end == nil || end.ExitStatus == nil {
		return 0, errors.New("the command has no exit status; its task may have ended, or the agent's container runtime was reloaded or has crashed")
	}
	if end.GetExitStatus() != 0 && c.onWindows(ctx) {
		return int(uint32(end.GetExitStatus())), nil //nolint:gosec // the same 32 bits
	}
	return exitCode(int(end.GetExitStatus())), nil
}

// Wait is like Container.Wait. Call it after Output has returned: the status usually comes with the end of the output.
func (p *Process) Wait(ctx context.Context) (code int, err error) {
	if status, err := strconv.Atoi(p.response.Trailer.Get("Mezzo-Wait-Status")); err == nil {
		return exitCode(status), nil
	}
	return p.Container.Wait(ctx)
}

func exitCode(waitStatus int) int {
	if signal := waitStatus & 0x7f; signal != 0 {
		return 128 + signal
	}
	return waitStatus >> 8
}

// Signal sends a signal to a command that Exec has started.
func (p *Process) Signal(ctx context.Context, signal syscall.Signal) error {
	_, err := p.client.agentCall(ctx, p.agent, &agent.Call{
		Type: agent.Call_KILL_CONTAINER.Enum(), KillContainer: &agent.Call_KillContainer{ContainerId: p.id, Signal: new(int32(signal))}, //nolint:gosec // signals are small
	})
	return err
}

// onWindows reports whether the container's agent says that it runs Windows, which has plain exit codes instead of wait statuses.
func (c *Container) onWindows(ctx context.Context) bool {
	r, err := c.client.agentCall(ctx, c.agent, &agent.Call{Type: agent.Call_GET_AGENT.Enum()})
	return err == nil && RunsWindows(r.GetGetAgent().GetAgentInfo().GetAttributes())
}
