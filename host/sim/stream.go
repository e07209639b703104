package sim

import (
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// stream is a scheduler's subscription. It carries events down, and the calls that name it up.
type stream struct {
	w  *world
	id master.StreamID
	s  *client
	l  *leader

	up, down pipe
	// framework is the id of the framework, or empty until the master has sent something on the stream.
	framework string
	// opened is set once the master has the stream. gone is set if the client left before the master sent anything.
	opened, gone bool
	severed      bool
	clientTold   bool
	serverTold   bool
}

// sever breaks the stream and loses everything on the way. Each end notices after its own delay.
func (st *stream) sever(clientNotices, serverNotices time.Duration) {
	if !st.severed {
		st.severed = true
		st.up.close()
		st.down.close()
	}
	st.w.after(serverNotices, st.tellServer)
	st.w.after(clientNotices, st.tellClient)
}

func (st *stream) tellServer() {
	if st.serverTold {
		return
	}
	st.serverTold = true
	l := st.l
	if l.dead || !st.opened || l.streams[st.id] != st {
		return
	}
	if st.framework == "" {
		st.gone = true
		return
	}
	delete(l.streams, st.id)
	l.post(master.StreamClosed{Framework: st.framework, Stream: st.id})
}

func (st *stream) tellClient() {
	if !st.clientTold {
		st.clientTold = true
		st.s.ended(st)
	}
}

// subscribe receives a SUBSCRIBE call, like the HTTP endpoint.
func (st *stream) subscribe(data []byte, denied string) {
	l := st.l
	if l.dead {
		st.sever(0, 0)
		return
	}
	call := decode[scheduler.Call](data).GetSubscribe()
	st.opened = true
	l.streams[st.id] = st
	l.post(master.Subscribe{
		Stream: st.id, Info: call.GetFrameworkInfo(), Suppressed: call.GetSuppressedRoles(),
		Constraints: master.CompileConstraints(call.GetOfferConstraints()), Principal: st.s.principal, Denied: denied,
	})
}

// call receives any other call. Like the HTTP endpoint, it first checks that the framework uses this stream.
func (st *stream) call(data []byte, denied []master.Denial, reply master.ReplyID) {
	l := st.l
	if l.dead {
		st.sever(0, 0)
		return
	}
	call := decode[scheduler.Call](data)
	id := call.GetFrameworkId().GetValue()
	f := l.state.Framework(id)
	if f == nil || !f.Connected || f.Stream != st.id {
		st.w.cover.hit("outcome", "call refused by the endpoint")
		st.sever(st.w.latency(), 0)
		return
	}
	if tasks := call.GetReconcile().GetTasks(); len(tasks) > 2 && len(denied) == 0 { // the endpoint does this for much longer lists
		page := master.Reconcile{Framework: id, Stream: st.id, Reply: reply}
		for _, t := range tasks {
			page.Tasks = append(page.Tasks, master.Asked{Task: t.GetTaskId().GetValue(), Agent: t.GetAgentId().GetValue()})
		}
		l.post(page)
		return
	}
	l.post(master.Call{
		Framework: id, Stream: st.id, Call: call, Principal: st.s.principal, Denied: denied, Reply: reply,
		Constraints: master.CompileConstraints(call.GetUpdateFramework().GetOfferConstraints()),
	})
}
