package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// connectTimeout is how long the master and the agent may take to open a forwarded connection.
const connectTimeout = 30 * time.Second

// ErrCantForward means that a daemon is too old to forward ports.
//
// Deprecated: No call returns it, because every daemon that works with this package forwards ports.
var ErrCantForward = errors.New("the master or the task's agent can't forward ports")

// PortOf resolves a TCP port's name or number to the port number inside the task. Get the task from FindReadyTask.
func PortOf(task *mesos.Task, port string) (uint16, error) {
	var names []string
	for _, p := range task.GetDiscovery().GetPorts().GetPorts() {
		switch {
		case p.GetName() == "" || !isTCP(p.GetProtocol()):
		case p.GetName() == port:
			return uint16(innerPort(task, p.GetNumber())), nil //nolint:gosec // the agent checks the result
		default:
			names = append(names, ShellWord(p.GetName()))
		}
	}
	if n, err := strconv.ParseUint(port, 10, 16); err == nil && n != 0 { // try names first, because a name can look like a number
		return uint16(n), nil
	}
	if len(names) == 0 {
		return 0, fmt.Errorf("the task has no TCP port called %q; pass the number that it listens on", port)
	}
	return 0, fmt.Errorf("the task has no TCP port called %q; it has %s", port, strings.Join(names, ", "))
}

func isTCP(protocol string) bool {
	return protocol == "" || strings.Contains(strings.ToLower(protocol), "tcp")
}

// addGroupNetworks copies an executor's networks into its task, so that PortOf can resolve the task's named ports.
func (c *Client) addGroupNetworks(ctx context.Context, task *mesos.Task) error {
	if task.GetExecutorId() == nil || task.GetDiscovery() == nil {
		return nil
	}
	r, err := c.Operator(ctx, &master.Call{Type: master.Call_GET_EXECUTORS.Enum()})
	for _, x := range r.GetGetExecutors().GetExecutors() {
		info := x.GetExecutorInfo()
		if proto.Equal(x.GetAgentId(), task.GetAgentId()) && proto.Equal(info.GetFrameworkId(), task.GetFrameworkId()) &&
			proto.Equal(info.GetExecutorId(), task.GetExecutorId()) {
			task.Container = cmp.Or(task.Container, &mesos.ContainerInfo{})
			task.Container.NetworkInfos = append(task.Container.NetworkInfos, info.GetContainer().GetNetworkInfos()...)
		}
	}
	return err
}

// innerPort returns the container port that a port of the agent is forwarded to.
func innerPort(task *mesos.Task, outer uint32) uint32 {
	for _, n := range task.GetContainer().GetNetworkInfos() {
		for _, m := range n.GetPortMappings() {
			if m.GetHostPort() == outer && isTCP(m.GetProtocol()) {
				return m.GetContainerPort()
			}
		}
	}
	for _, m := range task.GetContainer().GetDocker().GetPortMappings() {
		if m.GetHostPort() == outer && isTCP(m.GetProtocol()) {
			return m.GetContainerPort()
		}
	}
	return outer
}

// Tunnel is one connection to a container's port. Call Relay to use and end it.
type Tunnel struct {
	in     io.ReadCloser
	out    io.WriteCloser
	cancel func()
}

// Connect opens a connection to a TCP port of the container, which lasts until ctx ends.
func (c *Container) Connect(ctx context.Context, port uint16) (*Tunnel, error) {
	ctx, cancel := context.WithCancel(ctx)
	body, out := io.Pipe()
	context.AfterFunc(ctx, func() { _ = body.Close() })
	patience := time.AfterFunc(connectTimeout, cancel)
	resp, err := c.forward(ctx, port, false, leader.Request{Stream: body})
	if !patience.Stop() && err != nil {
		err = leader.Away(fmt.Errorf("no answer from the master or the task's agent after %v", connectTimeout))
	}
	if err != nil {
		cancel()
		return nil, err
	}
	return &Tunnel{in: resp.Body, out: out, cancel: cancel}, nil
}

// MayConnect returns an error if the policies forbid Connect. It doesn't connect to the task.
func (c *Container) MayConnect(ctx context.Context, port uint16) error {
	resp, err := c.forward(ctx, port, true, leader.Request{})
	if err == nil {
		_, err = leader.Read(resp)
	}
	return err
}

func (c *Container) forward(ctx context.Context, port uint16, onlyCheck bool, req leader.Request) (*http.Response, error) {
	var ids []string
	for id := c.id; id != nil; id = id.GetParent() {
		ids = slices.Insert(ids, 0, id.GetValue())
	}
	query := url.Values{"container": {strings.Join(ids, ".")}, "port": {fmt.Sprint(port)}, "check": {fmt.Sprint(onlyCheck)}}
	req.Method, req.Path = http.MethodPost, "/forward?"+query.Encode()
	req.Header = http.Header{"Content-Type": {"application/recordio"}}
	return c.post(ctx, req)
}

// Relay copies data both ways between the tunnel and conn, and then closes both. It passes on half-closes. If either
// side fails, Relay resets the other side and returns the error.
func (t *Tunnel) Relay(ctx context.Context, conn net.Conn) error {
	defer conn.Close()
	defer t.in.Close()
	defer t.cancel()
	if err := recordio.Relay(ctx, conn, t.in, t.out, t.cancel); err != nil {
		return err
	}
	_ = t.out.Close()                // it never fails
	_, _ = io.Copy(io.Discard, t.in) // the response ends when the agent has passed everything on
	return nil
}

// Forwarder connects to whichever task currently has a given name, so it keeps working when a job's instance is
// replaced. It's safe for concurrent use.
type Forwarder struct {
	client *Client
	find   func(context.Context) (*mesos.Task, error)
	// turn is a lock that guards the task field. It's held during a lookup, so that a burst of connections asks the master only once.
	turn chan struct{}
	task *mesos.Task
}

// NewForwarder returns a Forwarder that calls find to look up the task, at first use and after each failure. find should use FindReadyTask.
func (c *Client) NewForwarder(find func(context.Context) (*mesos.Task, error)) *Forwarder {
	return &Forwarder{client: c, find: find, turn: make(chan struct{}, 1)}
}

// Connect connects to a port by name or number. The connection lasts until ctx ends. Connect reuses a task until a connection fails.
func (f *Forwarder) Connect(ctx context.Context, port string) (*Tunnel, error) {
	task, fresh, err := f.current(ctx, nil)
	if err != nil {
		return nil, err
	}
	tunnel, err := f.connect(ctx, task, port)
	if err == nil || fresh || leader.IsStatus(err, http.StatusTooManyRequests) {
		return tunnel, err
	}
	next, _, findErr := f.current(ctx, task)
	if findErr != nil {
		return nil, findErr
	}
	if next.GetTaskId().GetValue() == task.GetTaskId().GetValue() && isFinal(err) && next.GetState() == mesos.TaskState_TASK_RUNNING {
		return nil, err
	}
	return f.connect(ctx, next, port)
}

// isFinal reports whether err is a refusal by the task's agent. Other errors are worth a retry, because they may come from a former leader.
func isFinal(err error) bool {
	return leader.IsStatus(err, http.StatusConflict) || leader.IsStatus(err, http.StatusForbidden) || leader.IsStatus(err, http.StatusBadRequest)
}

// current returns the cached task. If there is none, or the cached task is the one that failed, it does a new lookup and returns true.
func (f *Forwarder) current(ctx context.Context, failed *mesos.Task) (task *mesos.Task, fresh bool, err error) {
	select {
	case f.turn <- struct{}{}:
		defer func() { <-f.turn }()
	case <-ctx.Done():
		return nil, false, ctx.Err()
	}
	if f.task != nil && f.task != failed {
		return f.task, false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	f.task, err = f.find(ctx)
	return f.task, true, err
}

func (f *Forwarder) connect(ctx context.Context, task *mesos.Task, port string) (*Tunnel, error) {
	box, err := f.client.Container(task)
	if err != nil {
		return nil, err
	}
	number, err := PortOf(task, port)
	if err != nil {
		return nil, err
	}
	return box.Connect(ctx, number)
}
