package agent

import (
	"fmt"
	"net/netip"
	"syscall"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// executorStatus returns a status like those that executors send. The agent sends it because command tasks and the default
// executor have no process that could.
func (a *Agent) executorStatus(t *task, state mesos.TaskState, message string) *mesos.TaskStatus {
	s := &mesos.TaskStatus{
		State:           state.Enum(),
		Source:          mesos.TaskStatus_SOURCE_EXECUTOR.Enum(),
		ContainerStatus: a.containerStatus(t.container()),
		CheckStatus:     t.emptyCheckStatus(),
	}
	if message != "" {
		s.Message = proto.String(message)
	}
	return s
}

// agentStatus returns a status from the agent itself.
func agentStatus(state mesos.TaskState, reason mesos.TaskStatus_Reason, message string) *mesos.TaskStatus {
	return &mesos.TaskStatus{
		State:   state.Enum(),
		Source:  mesos.TaskStatus_SOURCE_AGENT.Enum(),
		Reason:  reason.Enum(),
		Message: proto.String(message),
	}
}

func (a *Agent) containerStatus(c *container) *mesos.ContainerStatus {
	s := &mesos.ContainerStatus{ContainerId: c.message()}
	owner := c
	if len(c.networks) == 0 {
		owner = c.executor.container
	}
	for _, n := range owner.networks {
		s.NetworkInfos = append(s.NetworkInfos, owner.networkInfo(n))
	}
	if len(owner.networks) == 0 {
		s.NetworkInfos = []*mesos.NetworkInfo{{IpAddresses: ipAddresses(a.cfg.IP)}}
	}
	if c.netClass != 0 {
		s.CgroupInfo = &mesos.CgroupInfo{NetCls: &mesos.CgroupInfo_NetCls{Classid: proto.Uint32(c.netClass)}}
	}
	if c.pid > 0 {
		s.ExecutorPid = proto.Uint32(uint32(c.pid))
	}
	return s
}

// networkInfo returns what the container asked for in a network, with the addresses that it received.
func (c *container) networkInfo(has isolator.NetworkAddresses) *mesos.NetworkInfo {
	info := &mesos.NetworkInfo{Name: proto.String(has.Network), IpAddresses: ipAddresses(has.Addresses...)}
	var all []*mesos.NetworkInfo
	if c.task != nil {
		all = c.task.facts.networks
	} else {
		all = c.executor.asked.GetNetworkInfos()
	}
	for _, asked := range all {
		if asked.GetName() == has.Network {
			info.Groups, info.Labels, info.PortMappings = asked.GetGroups(), asked.GetLabels(), asked.GetPortMappings()
		}
	}
	return info
}

func ipAddresses(all ...string) []*mesos.NetworkInfo_IPAddress {
	var out []*mesos.NetworkInfo_IPAddress
	for _, ip := range all {
		protocol := mesos.NetworkInfo_IPv4
		if addr, err := netip.ParseAddr(ip); err == nil && addr.Is6() {
			protocol = mesos.NetworkInfo_IPv6
		}
		out = append(out, &mesos.NetworkInfo_IPAddress{Protocol: protocol.Enum(), IpAddress: proto.String(ip)})
	}
	return out
}

// lost returns the state of a task that the agent doesn't run and never will: aware for frameworks that are
// partition-aware, or else TASK_LOST.
func (f *framework) lost(aware mesos.TaskState) mesos.TaskState {
	if f.partitionAware {
		return aware
	}
	return mesos.TaskState_TASK_LOST
}

// terminalStatus returns the last status of a container's task. The container has ended or never started.
func (a *Agent) terminalStatus(c *container) *mesos.TaskStatus {
	s := a.endOf(c)
	if k := c.task.kill; k != nil && s.GetState() == mesos.TaskState_TASK_KILLED {
		s.Message = proto.String(k.text(s.GetMessage()))
	}
	return s
}

// endOf is terminalStatus without the name of who killed the task.
func (a *Agent) endOf(c *container) *mesos.TaskStatus {
	t := c.task
	switch {
	case c.preempted():
		return a.preemption(c)
	case c.end.failed != nil || c.end.restarted:
		return launchFailure(c)
	case len(c.limitations()) > 0:
		return a.limitation(c)
	case !c.end.known:
		return a.unknownEnd(c)
	}
	state := mesos.TaskState_TASK_FAILED
	switch {
	case t.kill != nil && t.kill.cause == causeCompletion:
	case t.kill != nil:
		state = mesos.TaskState_TASK_KILLED
	case c.end.waitStatus == 0:
		state = mesos.TaskState_TASK_FINISHED
	}
	s := a.executorStatus(t, state, "Command "+describeWait(c.end.waitStatus))
	switch {
	case t.kill == nil:
	case t.kill.cause == causeCompletion:
		s.Reason = mesos.TaskStatus_REASON_MAX_COMPLETION_TIME_REACHED.Enum()
	case t.kill.cause == causeLaunching:
		s.Reason = mesos.TaskStatus_REASON_TASK_KILLED_DURING_LAUNCH.Enum()
	}
	return s
}

func launchFailure(c *container) *mesos.TaskStatus {
	if c.task.kill != nil {
		return agentStatus(mesos.TaskState_TASK_KILLED, mesos.TaskStatus_REASON_TASK_KILLED_DURING_LAUNCH,
			"Killed while the container was being launched")
	}
	if c.end.restarted {
		return c.task.framework().restarted()
	}
	if c.end.failed.Reason == containerizer.Pulled {
		s := agentStatus(mesos.TaskState_TASK_FINISHED, 0, "Pulled the image")
		s.Reason = nil
		return s
	}
	return launchFailed(c.end.failed.Message)
}

func launchFailed(why string) *mesos.TaskStatus {
	return agentStatus(mesos.TaskState_TASK_FAILED, mesos.TaskStatus_REASON_CONTAINER_LAUNCH_FAILED, "Failed to launch container: "+why)
}

// restarted returns the status of a task that an earlier agent has accepted, but not launched.
func (f *framework) restarted() *mesos.TaskStatus {
	return f.dropped(mesos.TaskStatus_REASON_AGENT_RESTARTED, "The agent was restarted before the task was launched")
}

func (f *framework) dropped(reason mesos.TaskStatus_Reason, message string) *mesos.TaskStatus {
	return agentStatus(f.lost(mesos.TaskState_TASK_DROPPED), reason, message)
}

func (a *Agent) limitation(c *container) *mesos.TaskStatus {
	s := LimitationStatus(c.limitations()[0])
	s.ContainerStatus = a.containerStatus(c)
	return s
}

// LimitationStatus returns the state, the reason and the message for a container that has reached a limit.
func LimitationStatus(l containerizer.Limitation) *mesos.TaskStatus {
	reason := mesos.TaskStatus_REASON_CONTAINER_LIMITATION
	switch l.Resource {
	case "mem":
		reason = mesos.TaskStatus_REASON_CONTAINER_LIMITATION_MEMORY
	case "disk":
		reason = mesos.TaskStatus_REASON_CONTAINER_LIMITATION_DISK
	}
	s := agentStatus(mesos.TaskState_TASK_FAILED, reason, l.Message)
	if l.Resource != "" {
		reached := resource.Resource{Name: l.Resource, Scalar: l.Amount}
		if len(l.Ranges) > 0 {
			reached = resource.Resource{Name: l.Resource, Kind: resource.KindRanges, Ranges: l.Ranges}
		}
		r, err := resource.New(reached)
		if err == nil {
			s.Limitation = &mesos.TaskResourceLimitation{Resources: wire.ToMesos(r, wire.Format{})}
		}
	}
	return s
}

// unknownEnd is for a container whose first process was itself killed, so the command's exit status is unknown.
func (a *Agent) unknownEnd(c *container) *mesos.TaskStatus {
	state, k := mesos.TaskState_TASK_FAILED, c.task.kill
	if k != nil && k.cause != causeCompletion {
		state = mesos.TaskState_TASK_KILLED
	}
	s := agentStatus(state, mesos.TaskStatus_REASON_EXECUTOR_TERMINATED,
		"Container ended, but the exit status of its command is unknown")
	if k != nil && k.cause == causeCompletion {
		s.Reason = mesos.TaskStatus_REASON_MAX_COMPLETION_TIME_REACHED.Enum()
	}
	s.ContainerStatus = a.containerStatus(c)
	return s
}

// The parts of a wait status, which are the same on every Unix: the low 7 bits are the signal, the next bit is set
// after a core dump, and the next 8 bits are the exit status.
const (
	waitSignal = 0x7f
	waitCore   = 0x80
)

// describeWait says how a process ended, in Mesos's words.
func describeWait(status int) string {
	if sig := status & waitSignal; sig != 0 {
		s := "terminated with signal " + signalName(syscall.Signal(sig))
		if status&waitCore != 0 {
			s += " (core dumped)"
		}
		return s
	}
	return fmt.Sprintf("exited with status %d", status>>8) // exit statuses have 32 bits on Windows
}
