package agent

import (
	"cmp"
	"log/slog"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

const (
	// defaultPingTimeout is how long the master may be silent before it has told the agent how often it pings: five
	// pings, 15 s apart, as in Mesos.
	defaultPingTimeout = 75 * time.Second
	// The shortest and the longest wait before a refused registration is repeated.
	minRegisterBackoff = time.Second
	maxRegisterBackoff = time.Minute
)

// link is the connection to the master.
type link struct {
	conn        ConnID // empty without a connection
	address     string
	advertised  string // the agent's own host:port, for the master
	master      *mesos.MasterInfo
	registered  bool
	pingTimeout time.Duration
	backoff     backoff.Backoff    // between registrations that are refused
	total       resource.Resources // the agent's, as the master knows them
	totals      uint64             // how many totals the agent has sent on this connection
	providers   [][]byte           // as the master knows them
	refusal     string             // as the master knows it
	disagrees   bool               // the master must be told the total, because it counts an operation that has failed
	// launches has the number of each framework's latest launch on this connection. Launches of different frameworks can arrive out of order.
	launches map[string]uint64
	// held are the messages that wait for the registration, or for operations that are being saved, oldest first.
	held []heldMessage
	// delayed are the operations that have ended, but aren't reported until more volumes are deleted.
	delayed []*operation
}

// heldMessage is a message with the step in which it arrived.
type heldMessage struct {
	msg  *linkv1.ToAgent
	step uint64
}

func (l *link) noteLaunch(framework string, number uint64) {
	if l.launches == nil {
		l.launches = map[string]uint64{}
	}
	l.launches[framework] = max(l.launches[framework], number)
}

// syncs tracks the changes to the durable store. At most one is pending at a time.
type syncs struct {
	last    uint64
	pending uint64 // the id of the pending change, or 0
	then    func(Synced)
}

func (a *Agent) sync(op Durable, then func(Synced)) {
	a.syncs.last++
	a.syncs.pending, a.syncs.then = a.syncs.last, then
	a.emit(Sync{ID: a.syncs.last, Op: op})
}

func (a *Agent) synced(e Synced) {
	if e.ID == 0 || e.ID != a.syncs.pending {
		return
	}
	then := a.syncs.then
	a.syncs.pending, a.syncs.then = 0, nil
	then(e)
}

func (a *Agent) masterConnected(e MasterConnected) {
	a.disconnect()
	if e.Epoch < a.epoch {
		a.log(slog.LevelWarn, "ignoring a master that is no longer the leader", slog.String("master", e.Address),
			slog.Uint64("epoch", e.Epoch), slog.Uint64("newest", a.epoch))
		a.emit(Reconnect{Conn: e.Conn})
		return
	}
	if e.Epoch > a.epoch {
		a.epoch = e.Epoch
		a.write(record.EpochKey(), record.Epoch{Number: e.Epoch}.Encode())
	}
	info := &mesos.MasterInfo{}
	if err := proto.Unmarshal(e.Welcome.GetMasterInfo(), info); err != nil {
		a.log(slog.LevelWarn, "could not read the master's description", slog.String("master", e.Address), slog.Any("error", err))
	}
	a.link = link{
		conn: e.Conn, address: e.Address, master: info, pingTimeout: defaultPingTimeout,
		backoff: backoff.Backoff{First: minRegisterBackoff, Last: maxRegisterBackoff},
	}
	if a.exit != nil {
		return
	}
	a.chooseAddress(e)
	a.log(slog.LevelInfo, "connected to master", slog.String("master", e.Address), slog.Uint64("epoch", e.Epoch))
	a.resetPingTimer()
	a.register()
}

func (a *Agent) masterGone(e MasterGone) {
	if e.Conn == a.link.conn && e.Conn != "" {
		if a.exit == nil {
			a.log(slog.LevelWarn, "connection to master lost; tasks keep running", slog.String("master", a.link.address))
		}
		a.disconnect()
	}
}

// pingTimedOut closes a connection on which no ping has arrived for too long. Tasks keep running.
func (a *Agent) pingTimedOut() {
	if a.link.conn == "" {
		return
	}
	conn := a.link.conn
	a.log(slog.LevelWarn, "no ping from the master; reconnecting, tasks keep running",
		slog.String("master", a.link.address), slog.Duration("silence", a.link.pingTimeout))
	a.disconnect()
	a.emit(Reconnect{Conn: conn})
}

func (a *Agent) disconnect() {
	a.cancelTimer(TimerID{Kind: TimerPing})
	a.cancelTimer(TimerID{Kind: TimerRegister})
	if a.link.registered {
		a.withoutMaster = a.now.Wall
		a.eachTask(func(t *task) { a.cancelTimer(t.timer(TimerUpdate)) })
	}
	a.link = link{}
}

// resetPingTimer restarts the wait for the next ping.
func (a *Agent) resetPingTimer() { a.setTimer(TimerID{Kind: TimerPing}, a.link.pingTimeout) }

func (a *Agent) send(msg *linkv1.ToMaster) { a.emit(SendMaster{Conn: a.link.conn, Msg: msg}) }

// masterMessage handles a message from the master. It ignores messages from other connections and from older terms of
// leadership.
func (a *Agent) masterMessage(e MasterMessage) {
	if e.Conn != a.link.conn || e.Conn == "" || e.Msg.Epoch < a.epoch {
		return
	}
	switch m := e.Msg.Body.(type) {
	case *linkv1.ToAgent_Ping:
		a.send(&linkv1.ToMaster{Body: &linkv1.ToMaster_Pong{Pong: &linkv1.Pong{Number: m.Ping.GetNumber()}}})
		a.resetPingTimer()
	case *linkv1.ToAgent_Registered:
		a.registered(m.Registered)
	case *linkv1.ToAgent_Refused:
		a.refused(m.Refused)
	case *linkv1.ToAgent_Shutdown:
		a.shutdown(m.Shutdown.GetReason(), false)
	default:
		a.link.held = append(a.link.held, heldMessage{e.Msg, a.current})
		a.obey()
	}
}

// obey handles the messages that a registered agent has received, in order, and then those of its resource providers. Providers also get a
// turn after each batch of operations, because a tenant can keep sending more while each batch is saved.
func (a *Agent) obey() {
	a.budget.Do(func() bool {
		if !a.link.registered || a.operating {
			return true
		}
		if len(a.providers.events) > 0 && a.exit == nil && (len(a.link.held) == 0 || a.providers.due) {
			a.hearProviders()
			return false
		}
		if len(a.link.held) == 0 {
			return true
		}
		a.command(loop.Pop(&a.link.held).msg)
		return false
	})
}

// command handles the messages that a master sends only to a registered agent.
func (a *Agent) command(msg *linkv1.ToAgent) {
	id := cmp.Or(msg.GetKillTask().GetFrameworkId(), msg.GetMessage().GetFrameworkId(), msg.GetShutdownExecutor().GetFrameworkId())
	if f := a.frameworks[id]; f != nil && f.unreported {
		return // the master doesn't know this framework, so the message is from the next owner of its ID
	}
	switch m := msg.Body.(type) {
	case *linkv1.ToAgent_RunTask:
		a.runTask(m.RunTask)
	case *linkv1.ToAgent_RunGroup:
		a.runGroup(m.RunGroup)
	case *linkv1.ToAgent_KillTask:
		a.killTask(m.KillTask)
	case *linkv1.ToAgent_Drain:
		a.drainAll(m.Drain)
	case *linkv1.ToAgent_Acknowledge:
		a.acknowledge(m.Acknowledge)
	case *linkv1.ToAgent_ApplyOperation, *linkv1.ToAgent_AcknowledgeOperation:
		if a.exit == nil {
			a.operate(msg)
		}
	case *linkv1.ToAgent_ShutdownExecutor:
		a.shutdownExecutor(m.ShutdownExecutor)
	case *linkv1.ToAgent_ShutdownFramework:
		a.shutdownFramework(m.ShutdownFramework.GetFrameworkId())
	case *linkv1.ToAgent_UpdateFramework:
		a.updateFramework(m.UpdateFramework)
	case *linkv1.ToAgent_Message:
		a.messageToExecutor(m.Message)
	}
}

func (a *Agent) registered(m *linkv1.Registered) {
	if a.link.registered || a.syncs.pending != 0 {
		return
	}
	if m.AgentId == "" || (a.agentID != "" && m.AgentId != a.agentID) {
		a.log(slog.LevelError, "master registered the agent under another id", slog.String("agent", a.agentID), slog.String("registered", m.AgentId))
		a.emit(Reconnect{Conn: a.link.conn})
		a.disconnect()
		return
	}
	a.cancelTimer(TimerID{Kind: TimerRegister})
	if m.PingIntervalNanoseconds > 0 && m.MaxMissedPings > 0 {
		// With a timeout of just one interval, the agent would reconnect whenever a ping took longer to arrive than the one before.
		interval := time.Duration(m.PingIntervalNanoseconds)
		a.link.pingTimeout = max(interval*time.Duration(m.MaxMissedPings), interval+interval/2)
	}
	a.resetPingTimer()
	if a.agentID != "" {
		a.finishRegistration(m.Reregistered)
		return
	}
	a.agentID = m.AgentId
	a.setInfo()
	conn, saved := a.link.conn, proto.CloneOf(a.info)
	saved.Attributes = a.cfg.Info.GetAttributes()
	a.sync(SaveAgent{AgentID: a.agentID, Info: encode(saved)}, func(Synced) {
		if a.link.conn == conn {
			a.finishRegistration(false)
		} else if a.link.conn != "" {
			a.register()
		}
	})
}

// finishRegistration sends the updates that the master may have missed, and then handles the messages that waited for
// the registration.
func (a *Agent) finishRegistration(again bool) {
	a.link.registered = true
	a.drain = nil // the master repeats it if it still holds
	a.withoutMaster = time.Time{}
	a.log(slog.LevelInfo, "registered with master", slog.String("agent", a.agentID), slog.Bool("again", again))
	a.sendRefusal()
	a.sendTotal()
	a.eachTask(a.sendFirst)
	a.eachExecutor(a.unsettle) // some may have ended
	a.resumeOperations()
	a.obey()
}

func (a *Agent) refused(m *linkv1.Refused) {
	if m.GetShutdown() {
		a.shutdown(m.GetReason(), false)
		return
	}
	if a.link.registered || a.exit != nil {
		return
	}
	a.resetPingTimer()
	a.registerLater()
	a.log(slog.LevelWarn, "master refused the agent; trying again later", slog.String("reason", m.GetReason()))
}

func (a *Agent) encodedInfo() []byte { return encode(a.info) }

// encode encodes a message that this package has built, so it can't fail.
func encode(m proto.Message) []byte {
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		panic("agent: " + err.Error()) // a required field is missing: a bug
	}
	return b
}
