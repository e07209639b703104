package master

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"log/slog"
	"strconv"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
)

// An agent that was taken over can report tasks that nobody has launched. So the master sends a proof with each task,
// which the agent returns when it registers. Only masters can make proofs, with a secret from the registry. A proof covers the
// principal, who pays for what is proven: once a framework is forgotten, an agent can report its ID with any principal.
//
// A task without a valid proof still belongs to its framework, because a master of an earlier release may have launched it. But it gives way
// as soon as the framework launches a task with its ID, or another agent proves that it has the task. While the master is waiting for agents,
// it sends no updates about such a task.

// proofSize is the length of a proof in bytes.
const proofSize = 16

// largeTask is the size in bytes above which a task's description ends the step, and is condensed before it is signed.
const largeTask = 16 << 10

// keepSecret takes the secret from the registry. If there is none yet, it stores the configured one.
func (m *Master) keepSecret() {
	if len(m.secret) == 0 && len(m.cfg.Secret) > 0 {
		m.secret = m.cfg.Secret
		m.commit(subject{}, registry.PutSecret{Secret: m.secret}, nil)
	}
}

// proofOf returns the proof that a master has launched a task. The encoded TaskInfo names the agent. It returns nil if the
// master has no secret. It ends the step if the task is large.
func (m *Master) proofOf(principal, framework string, task []byte) []byte {
	if len(task) > largeTask {
		m.budget.End()
	}
	if len(m.secret) == 0 {
		return nil
	}
	if len(task) > largeTask {
		task = append([]byte{0}, m.condense(task)...) // no TaskInfo begins with a zero byte
	}
	return m.sign(ownedID(principal, framework), task)[:proofSize]
}

// ownedID joins a principal and a framework's ID for signing. IDs never contain a zero byte, but principals can.
func ownedID(principal, framework string) string {
	return "\x00" + strconv.Quote(principal) + framework + "\x00"
}

// executorProof is proofOf for an executor, whose description doesn't name the agent. It can't be mistaken for a task's proof, because IDs
// have no slashes.
func (m *Master) executorProof(principal string, e *Executor) []byte {
	return m.proofOf(principal, e.Framework+"/"+e.Agent, e.Encoded)
}

func (m *Master) sign(prefix string, data []byte) []byte {
	if m.mac == nil {
		m.mac = hmac.New(sha256.New, m.secret)
	}
	m.mac.Reset() // much cheaper than a new one
	m.mac.Write([]byte(prefix))
	m.mac.Write(data)
	return m.mac.Sum(nil)
}

// condense returns a keyed hash (GMAC) of data. SHA-256 would block the loop for 25 ms on the largest task or group, and GMAC is about twenty times
// as fast. The nonce is always the same, which is only safe because the result is signed and never revealed.
func (m *Master) condense(data []byte) []byte {
	block, _ := aes.NewCipher(m.sign("condense", nil)) // the key has a valid length
	gcm, _ := cipher.NewGCM(block)
	return gcm.Seal(nil, make([]byte, gcm.NonceSize()), nil, data)
}

// isProven reports whether a master has launched a task for f's principal on the agent that reports it. f may be nil.
func (m *Master) isProven(f *Framework, agent string, rt *reportedTask) bool {
	return f != nil && rt.agent == agent && len(rt.proof) == proofSize && hmac.Equal(rt.proof, m.proofOf(f.Principal, f.ID, rt.encoded))
}

// mayBeElsewhere reports whether a task could really be on an agent that hasn't come back since the failover. t is nil if the task is
// unknown. Frameworks hear nothing about such a task. An honest agent repeats its updates, so they only arrive later. The master's own
// updates aren't repeated; a framework has to reconcile.
func (m *Master) mayBeElsewhere(t *Task) bool {
	return m.expectedAgents > 0 && (t == nil || t.reported && !t.proven)
}

// dropClaims makes room for a task on the given agent: tasks with the same ID that other agents have reported without
// proof give way to it.
func (m *Master) dropClaims(ref taskRef, agent string) {
	key := taskKey(ref.framework, ref.task)
	if t := m.tasks.get(key); t != nil && t.yieldsTo(agent) {
		m.dropClaim(m.editTask(ref))
	}
	if t := m.unreachableTasks.get(key); t != nil && t.yieldsTo(agent) {
		m.takeUnreachable(ref)
	}
	if t := m.completed(ref); t != nil && t.yieldsTo(agent) {
		m.completedTasks.remove(taskPrefix(ref.framework) + t.past)
	}
}

// yieldsTo reports whether a task gives way to one with the same ID on the given agent.
func (t *Task) yieldsTo(agent string) bool { return t.reported && !t.proven && t.Agent != agent }

// dropClaim turns a task into an orphan that its agent must kill.
func (m *Master) dropClaim(t *Task) {
	ref, agent := t.ref(), t.Agent
	m.warn("task replaced: its agent can't prove that it was launched", slog.String("agent", agent),
		slog.String("framework", ref.framework), slog.String("task", ref.task))
	m.orphanTask(t, false)
	if a := m.agents.get(agent); a != nil {
		m.tell(a, killMessage(ref.framework, ref.task))
	}
}
