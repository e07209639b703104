//go:build linux

package hostile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/hosttest"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// lateGarbage is how much more memory than usual a master may take, in MB, when agents use all that they may. On a slow machine,
// Go frees memory later.
const lateGarbage = 100

// TestHostileAgent plays an agent that the master lets in, and that tries to fill the master's memory and to lock out others.
func TestHostileAgent(t *testing.T) {
	plain, withLong := floods(t)
	for name, attack := range map[string]func(t *testing.T, address string){
		"a registration that never ends": endlessRegistration,
		"endless work directories":       newAgents,
		"everything at once":             func(t *testing.T, address string) { combinedAttack(t, address, plain, withLong) },
		"endless connections":            manyConnections,
	} {
		t.Run(name, func(t *testing.T) {
			address := cluster.FreeAddress(t)
			c := start(t, cluster.Site{Master: fmt.Sprintf("insecure = true\n agent_listen = %q\n", address), Agent: "insecure = true\n"})
			b := newBystander(t, c)
			if !*exact {
				b.memory[c.Master.Name] += lateGarbage
			}
			b.endures(func() { attack(t, address) })
			if !strings.Contains(c.Master.Output(), `connect as \"127.0.0.2\"`) {
				t.Error("the master's log doesn't say who attacks")
			}
		})
	}
}

// What an agent can do with 40 connections stays within the limit of a principal.
func TestAgentWithManyConnections(t *testing.T) {
	unfinished := func(length int) []byte {
		return append(binary.BigEndian.AppendUint32(nil, uint32(length)), make([]byte, length-1)...)
	}
	// Decoded, each of these takes a hundred times its length.
	task := encoded(t, &mesos.TaskInfo{Resources: slices.Repeat([]*mesos.Resource{{}}, 100_000)})
	tasks := &hosttest.Register{Tasks: []*hosttest.Task{{TaskInfo: bytes.Repeat(task, 10)}}}
	parts := &hosttest.Register{Tasks: slices.Repeat([]*hosttest.Task{{}}, 50_000)}
	address := cluster.FreeAddress(t)
	c := start(t, cluster.Site{Master: fmt.Sprintf("insecure = true\n agent_listen = %q\n", address), Agent: "insecure = true\n"})
	b := newBystander(t, c)
	for n, attack := range []struct {
		name string
		data []byte
	}{
		{"unfinished messages", unfinished(hosttest.MaxMessage)},
		{"tasks with many parts", frame(t, &hosttest.ToMaster{Body: &hosttest.ToMaster_Register{Register: tasks}})},
		{"messages with many parts", frame(t, &hosttest.ToMaster{Body: &hosttest.ToMaster_Register{Register: parts}})},
	} {
		t.Run(attack.name, func(t *testing.T) {
			b.t = t
			b.endures(func() { sendOnAll(t, net.IPv4(127, 0, 1, byte(n+1)), address, attack.data) })
		})
	}
}

// sendOnAll sends the same on all connections that a host can have. Another host must be able to register meanwhile.
func sendOnAll(t *testing.T, from net.IP, address string, data []byte) {
	t.Helper()
	var all sync.WaitGroup
	for n := range 40 {
		a, err := dialMasterFrom(t, from, address, fmt.Sprint(from, "-", n))
		if err != nil {
			t.Errorf("connection %d: %v", n, err)
			break
		}
		all.Go(func() {
			_ = a.conn.SetWriteDeadline(time.Now().Add(2 * time.Second)) // the master needn't read it
			_, _ = a.conn.Write(data)
		})
	}
	all.Wait()
	honest, err := dialMaster(t, address, from.String())
	if err == nil {
		long := &hosttest.Task{TaskInfo: make([]byte, 2*hosttest.MaxPrompt)}
		err = honest.register(&hosttest.Register{AgentInfo: description(t, from.String()), Tasks: []*hosttest.Task{long}, Last: true})
	}
	if err == nil {
		err = honest.answer()
	}
	if err != nil {
		t.Errorf("an agent on another host: %v", err)
	}
}

// fakeAgent is an agent's connection to a master.
type fakeAgent struct {
	t    *testing.T
	conn net.Conn
}

// preface is what an agent says first.
const preface = "MEZZO/1\x14"

func frame(t *testing.T, msg *hosttest.ToMaster) []byte {
	t.Helper()
	data := encoded(t, msg)
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(data))), data...)
}

// dialMaster connects from an address that no real agent has.
func dialMaster(t *testing.T, address, instance string) (*fakeAgent, error) {
	t.Helper()
	return dialMasterFrom(t, net.IPv4(127, 0, 0, 2), address, instance)
}

func dialMasterFrom(t *testing.T, from net.IP, address, instance string) (*fakeAgent, error) {
	t.Helper()
	conn, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: from}}).Dial("tcp", address)
	if err != nil {
		return nil, err
	}
	a := &fakeAgent{t, conn}
	t.Cleanup(a.close)
	hello := &hosttest.Hello{Instance: instance, Capabilities: []string{hosttest.Executors}}
	_, _ = conn.Write(append([]byte(preface), frame(t, &hosttest.ToMaster{Body: &hosttest.ToMaster_Hello{Hello: hello}})...)) // reading returns the cause
	const greeting = 9
	if _, err := io.CopyN(io.Discard, conn, greeting); err != nil {
		return nil, err
	}
	_, err = a.receive()
	return a, err
}

func (a *fakeAgent) close() { _ = a.conn.Close() }

// receive returns the next message, which is empty for a heartbeat.
func (a *fakeAgent) receive() (*hosttest.ToAgent, error) {
	_ = a.conn.SetReadDeadline(time.Now().Add(cluster.Timeout))
	var header uint32
	if err := binary.Read(a.conn, binary.BigEndian, &header); err != nil {
		return nil, err
	}
	data, msg := make([]byte, header&(1<<24-1)), &hosttest.ToAgent{}
	if _, err := io.ReadFull(a.conn, data); err != nil {
		return nil, err
	}
	const end = 2 // the kind of frame with a code and a reason
	if header>>24 == end {
		return nil, errors.New(string(data[1:]))
	}
	return msg, proto.Unmarshal(data, msg)
}

// register sends a chunk of a registration.
func (a *fakeAgent) register(r *hosttest.Register) error {
	_, err := a.conn.Write(frame(a.t, &hosttest.ToMaster{Body: &hosttest.ToMaster_Register{Register: r}}))
	return err
}

// answer waits for the answer to a registration, and returns why it was refused.
func (a *fakeAgent) answer() error {
	for {
		msg, err := a.receive()
		switch {
		case err != nil:
			return err
		case msg.GetRefused() != nil:
			return errors.New(msg.GetRefused().GetReason())
		case msg.GetRegistered() != nil:
			return nil
		}
	}
}

func labels(bytes int) *mesos.Labels {
	return &mesos.Labels{Labels: []*mesos.Label{{Key: proto.String("k"), Value: proto.String(strings.Repeat("x", bytes))}}}
}

func description(t *testing.T, host string) []byte {
	t.Helper()
	info, text := &mesos.AgentInfo{Hostname: &host}, &mesos.Value_Text{Value: proto.String(strings.Repeat("x", 1<<10))}
	for n := range 200 {
		info.Attributes = append(info.Attributes, &mesos.Attribute{Name: proto.String(fmt.Sprint("long", n)), Type: mesos.Value_TEXT.Enum(), Text: text})
	}
	return encoded(t, info)
}

// endlessRegistration sends tasks until the master refuses, and tries it again on other connections.
func endlessRegistration(t *testing.T, address string) {
	t.Helper()
	id := proto.String("fake")
	task := encoded(t, &mesos.TaskInfo{Name: id, TaskId: &mesos.TaskID{Value: id}, AgentId: &mesos.AgentID{Value: id}, Labels: labels(1 << 20)})
	for n := range 5 {
		a, err := dialMaster(t, address, fmt.Sprint("endless-", n))
		if err != nil {
			t.Errorf("connection %d: %v", n, err)
			return
		}
		refused := make(chan error, 1)
		go func() { refused <- a.answer() }()
		chunk := &hosttest.Register{AgentInfo: description(t, "endless")}
		for sent := 0; len(refused) == 0; sent++ {
			if err := a.register(chunk); err != nil || sent > 1000 {
				t.Errorf("the master took %d MB: %v", sent, err)
				return
			}
			chunk = &hosttest.Register{Tasks: []*hosttest.Task{{FrameworkId: "fake", TaskInfo: task}}}
		}
		if err := <-refused; !strings.Contains(err.Error(), "max_agents_per_certificate") {
			t.Errorf("refused: %v", err)
		}
	}
}

// newAgents registers agents with long descriptions until the master refuses.
func newAgents(t *testing.T, address string) {
	t.Helper()
	for n := range 2000 {
		a, err := dialMaster(t, address, fmt.Sprint("new-", n))
		if err != nil {
			t.Errorf("connection %d: %v", n, err)
			return
		}
		if err := a.register(&hosttest.Register{AgentInfo: description(t, fmt.Sprint("new-", n)), Last: true}); err != nil {
			t.Errorf("registration %d: %v", n, err)
		}
		err = a.answer()
		a.close()
		if err != nil {
			if !strings.Contains(err.Error(), "max_agents_per_certificate") {
				t.Errorf("registration %d: %v", n, err)
			}
			return
		}
	}
	t.Error("the master registered all of them")
}

// manyConnections opens connections until the master refuses.
func manyConnections(t *testing.T, address string) {
	t.Helper()
	for n := range 1000 {
		if _, err := dialMaster(t, address, fmt.Sprint("many-", n)); err != nil {
			if !strings.Contains(err.Error(), "max_agents_per_certificate") {
				t.Errorf("connection %d: %v", n, err)
			}
			return
		}
	}
	t.Error("the master accepted all of them")
}
