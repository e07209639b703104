package daemon

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/agent"
	"github.com/mezzo-cluster/mezzo/host/clock"
	"github.com/mezzo-cluster/mezzo/host/effect"
	"github.com/mezzo-cluster/mezzo/host/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// listener is a state machine that only notes the master's messages. The end of the connection is nil.
type listener struct{ heard []*linkv1.ToAgent }

func (l *listener) Step(_ clock.Time, e agent.Event) []agent.Effect {
	m, _ := e.(agent.MasterMessage)
	l.heard = append(l.heard, m.Msg)
	return nil
}

func (*listener) State() *agent.State { return nil }

// orderOf returns the order in which a busy agent handles messages that arrive at once. nil ends the connection.
func orderOf(t *testing.T, sent []*linkv1.ToAgent) []*linkv1.ToAgent {
	t.Helper()
	l := &listener{}
	synctest.Test(t, func(t *testing.T) {
		a := &agentDaemon{loop: effect.NewLoop(l, now, func(context.Context, []agent.Effect) error { return nil }, agent.EventName)}
		for _, msg := range sent {
			if msg == nil {
				agentLink{a}.Gone("c")
			} else {
				agentLink{a}.Received("c", msg)
			}
		}
		go func() { _ = a.loop.Run(t.Context()) }()
		synctest.Wait()
	})
	return l.heard
}

func launchBy(principal, framework string) *linkv1.ToAgent {
	info, _ := proto.Marshal(&mesos.FrameworkInfo{User: new(""), Name: new(""), Id: &mesos.FrameworkID{Value: &framework}, Principal: &principal})
	return &linkv1.ToAgent{Body: &linkv1.ToAgent_RunTask{RunTask: &linkv1.RunTask{FrameworkInfo: info}}}
}

// A principal with thousands of launches doesn't keep another one waiting, however many frameworks it has.
func TestLaunchesTakeTurns(t *testing.T) {
	t.Parallel()
	var flood []*linkv1.ToAgent
	for n := range 2000 {
		flood = append(flood, launchBy("mallory", fmt.Sprint(n%50)))
	}
	flood = append(flood, &linkv1.ToAgent{Body: &linkv1.ToAgent_KillTask{KillTask: &linkv1.KillTask{FrameworkId: "7"}}})
	ping, own := &linkv1.ToAgent{Body: &linkv1.ToAgent_Ping{Ping: &linkv1.Ping{}}}, launchBy("shop", "shop")
	heard := orderOf(t, append(slices.Clone(flood), ping, own))
	if at := slices.Index(heard, own); at < 0 || at > 2*messagesPerTurn+1 {
		t.Errorf("the other principal's launch comes after %d messages", at)
	}
	if !slices.Equal(slices.DeleteFunc(heard, func(m *linkv1.ToAgent) bool { return m == own || m == ping }), flood) {
		t.Error("the first principal's messages are lost or out of order")
	}
	operation := &linkv1.ToAgent{Body: &linkv1.ToAgent_ApplyOperation{ApplyOperation: &linkv1.ApplyOperation{}}}
	for name, msg := range map[string]*linkv1.ToAgent{"an operation": operation, "the end of the connection": nil} {
		if sent := append(slices.Clone(flood), msg, own); !slices.Equal(orderOf(t, sent), sent) {
			t.Errorf("%s isn't in its place", name)
		}
	}
}
