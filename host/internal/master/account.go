package master

import (
	"strings"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// account tracks how much of the master's memory somebody uses, in bytes.
type account struct {
	holder
	// shared is charged as well: the account of everybody with the same certificate, for an agent's account.
	shared *account
	// present counts what hasn't completed, such as frameworks, tasks and agents. past counts completed tasks.
	present, past int
	// returning is the agent's new connection while its registration reuses memory that this account pays for, or nil. See discount.
	returning *conn
}

// holder is who has an account.
type holder struct {
	kind holderKind
	name string
}

type holderKind uint8

const (
	// aPrincipal pays for the frameworks that it has subscribed, and the tasks that they have launched. It also pays for what it has
	// from before a failover, if agents can prove that; see chargePrincipal.
	aPrincipal holderKind = iota
	// anAgent pays for its description, and for the tasks that this master knows only from its report.
	anAgent
	// aPeer is all agents that share limits; see linkv1.Peer. It pays for them, also once they are lost, and for the frameworks
	// and owners that this master knows only from their reports.
	aPeer
)

// Estimates of the memory that an object takes besides its description.
const (
	// frameworkOverhead is for each role of a framework: the allocator treats them like frameworks of their own.
	frameworkOverhead = 4096
	ancestorOverhead  = 1024
	// Constraints are kept in decoded form, and regular expressions are compiled.
	constraintOverhead = 512
	regexOverhead      = 32 << 10
	// textWeight is how many bytes each byte of constraints and minimums counts as. The allocator keeps a copy, and also needs room for the
	// principal's filters and for garbage. For the same reason, regexOverhead is about twice what an ordinary expression can take.
	textWeight = 4
	// taskOverhead includes the task's indexes and usualResources.
	taskOverhead   = 856
	usualResources = 768
	// The web UI has an entry for each task, with up to searchedText bytes of its description.
	listedOverhead = 680
	searchedText   = 600
	// keyCopies is how many keys of tables and indexes have the IDs of a task or an executor, and of its framework.
	keyCopies      = 2
	agentOverhead  = 128 << 10
	orphanOverhead = 512
	// entryOverhead is for an owner or an agent's identity, with its entry in the registry.
	entryOverhead = 1024
	// partOverhead is for each message or item of a list that stays decoded.
	partOverhead = 160
	// usualFrameworkParts is how many labels and capabilities frameworkOverhead includes. The master keeps them encoded, but it and its clients decode
	// them for each list of frameworks. Without a charge, a tenant could make every such list take seconds.
	usualFrameworkParts = 32
)

// decodedSize estimates the memory that resources take.
func decodedSize(r resource.Resources) int { return 3 * r.Size() }

// excessOf estimates the memory that the resources of a task or an executor take beyond usualResources. They count twice, because
// the framework's Use on the agent has a copy.
func excessOf(r resource.Resources) int { return 2 * max(0, decodedSize(r)-usualResources) }

// account returns somebody's account. The caller must charge something to it.
func (m *Master) account(of holder, shared *account) *account {
	a := m.accounts[of]
	if a == nil {
		a = &account{holder: of, shared: shared}
		m.accounts[of] = a
	}
	return a
}

// accountOf returns the account of a principal, which may be empty.
func (m *Master) accountOf(principal string) *account {
	return m.account(holder{aPrincipal, principal}, nil)
}

// peerAccount returns the account of the agents that share limits with this one.
func (m *Master) peerAccount(a *Agent) *account { return m.account(holder{aPeer, a.peer}, nil) }

// agentAccount returns an agent's account.
func (m *Master) agentAccount(a *Agent) *account {
	return m.account(holder{anAgent, a.ID}, m.peerAccount(a))
}

// movePeer makes an agent, with everything that it pays for, count for other agents than before. It may have got a certificate.
func (m *Master) movePeer(agent, peer string) {
	own := m.accounts[holder{anAgent, agent}]
	if own == nil || own.shared.name == peer {
		return
	}
	m.charge(own.shared, -own.present, -own.past)
	own.shared = m.account(holder{aPeer, peer}, nil)
	m.charge(own.shared, own.present, own.past)
}

// descriptionSize estimates the memory that an agent takes with its description. The registry, offers and the allocator
// have parts of it, too.
func descriptionSize(encoded []byte, parts int) int {
	return agentOverhead + 4*len(encoded) + partOverhead*parts
}

// totalSize estimates the memory that an agent's resources take: as reported, without orphans, free and offered.
func totalSize(r resource.Resources) int { return 4 * decodedSize(r) }

// chargeAgent charges an agent for its description, its resources and its orphans.
func (m *Master) chargeAgent(a *Agent) {
	size := a.size + totalSize(a.reported) + a.providersSize
	if o := m.orphans[a.ID]; o != nil {
		size += o.size
	}
	m.charge(m.agentAccount(a), size-a.charged, 0)
	a.charged = size
}

// chargePrincipal charges a principal for something from before a failover. Otherwise, each failover would give it its whole limit again.
// The agent that has reported it pays as well.
func (m *Master) chargePrincipal(principal string, size int) {
	m.charge(m.accountOf(principal), size, 0)
}

// inheritFramework charges a principal for a framework that hasn't subscribed yet. Call it when an agent has proved one of its tasks or executors.
func (m *Master) inheritFramework(f *Framework) {
	if f.Recovered && f.inherited == 0 {
		m.setInherited(m.editFramework(f.ID), f.charged)
	}
}

func (m *Master) setInherited(f *Framework, size int) {
	m.chargePrincipal(f.Principal, size-f.inherited)
	f.inherited = size
}

// charge adds to an account, or subtracts from it, and drops the account once it is empty.
func (m *Master) charge(a *account, present, past int) {
	for ; a != nil; a = a.shared {
		if a.present == 0 && a.past == 0 {
			m.accounts[a.holder] = a
		}
		a.present += present
		a.past += past
		m.trimHistoryLater(a)
		if a.present == 0 && a.past == 0 {
			delete(m.accounts, a.holder)
		}
	}
}

// present returns how much of the master's memory somebody uses, without completed tasks.
func (m *Master) present(of holder) int {
	if a := m.accounts[of]; a != nil {
		return a.present
	}
	return 0
}

// checkMemory returns an error if a principal may not use that much more memory.
func (m *Master) checkMemory(principal string, more int) error {
	return m.checkLimit(principal, more, m.cfg.MaxPrincipalBytes)
}

func (m *Master) checkLimit(principal string, more, limit int) error {
	used := m.present(holder{aPrincipal, principal})
	if more <= 0 || used+more <= limit {
		return nil
	}
	return mesosErrorf("The frameworks and tasks of principal '%s' take %d of the %d bytes of the master's memory that they may use, so there is no room for %d more (an operator can raise max_principal_memory)",
		principal, used, m.cfg.MaxPrincipalBytes, more)
}

// sizeOf estimates the memory that a framework takes, without its tasks.
func sizeOf(info *mesos.FrameworkInfo, constraints *scheduler.OfferConstraints) int {
	size := frameworkOverhead*max(1, len(info.GetRoles())) + proto.Size(info) + textWeight*proto.Size(constraints) + minimumsSize(info)
	size += partOverhead * max(0, len(info.GetLabels().GetLabels())+len(info.GetCapabilities())-usualFrameworkParts)
	for _, role := range append([]string{info.GetRole()}, info.GetRoles()...) { //nolint:staticcheck // old frameworks use it
		size += ancestorOverhead * strings.Count(role, "/")
	}
	for _, role := range constraints.GetRoleConstraints() {
		for _, g := range role.GetGroups() {
			for _, c := range g.GetAttributeConstraints() {
				size += constraintOverhead
				if p := c.GetPredicate(); p.GetTextMatches() != nil || p.GetTextNotMatches() != nil {
					size += regexSize(p.GetTextMatches().GetRegex() + p.GetTextNotMatches().GetRegex())
				}
			}
		}
	}
	return size
}

// size estimates the memory that a task takes. It must not change, so it includes room for the statuses of a task that an
// agent pays for: agents write them.
func (t *Task) size() int {
	if t.account.kind == anAgent {
		return reportedSize(t.Encoded, t.Resources)
	}
	return t.launchedSize()
}

// launchedSize is size for a task that its principal pays for.
func (t *Task) launchedSize() int {
	described := len(t.Encoded) + min(len(t.Encoded), searchedText) + keyCopies*(len(t.Framework)+len(t.ID))
	return taskOverhead + listedOverhead + usualStatuses + described + int(t.extra) + excessOf(t.Resources)
}
