package daemon

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/task/taskinfo"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// An address on the cluster network gives access to a team's containers, so an agent may only have addresses for its own tasks. Only
// the leader knows each agent's tasks, so the code in this file reports them to the network plugin. See docs/design/network.md.
const (
	// clusterNetwork is the name of the cluster network, and also the name of the plugins that implement it.
	clusterNetwork = "cluster"
	frontDoorLabel = "mezzo.front_door"
	// A group is one principal's containers or front doors. Its name is one of these prefixes, followed by the principal.
	// Containers with private networks form further groups, whose names start with their zone's key.
	containersOf, frontDoorsOf = "/", "front_door/"
	// The leader forgets an agent's group once mostMisses checks in a row have found no task of that group.
	checkInterval, mostMisses = 10 * time.Second, 4
)

// launchedGroups has the same JSON form as lease.Launched.
type launchedGroups struct {
	Containers []string       `json:"containers"`
	FrontDoors []string       `json:"front_doors"`
	Misses     map[string]int `json:"misses"`
}

// Witness implements link.EntryHandler. When an agent writes its network entry, that write also updates the agent's groups; see vouch.
func (h linkHandler) Witness(agent string, entry document.Change) []document.Change {
	s := h.epoch.loop.State()
	if a := s.Agent(agent); a == nil || a.Joining() || entry.Owner != clusterNetwork || entry.Delete {
		return nil
	}
	return h.epoch.vouch(agent, groupsOnNetwork(s, agent)[agent], 0)
}

// checkGroups periodically updates each agent's launched/AGENT-ID document until the epoch ends, even if the agent writes nothing.
func (e *epoch) checkGroups() {
	for backoff.Sleep(e.ctx, checkInterval) == nil {
		e.vouchForAll()
	}
}

// vouchForAll updates the agents' launched/AGENT-ID documents. It skips unreachable agents, because their tasks may return.
func (e *epoch) vouchForAll() {
	s := e.loop.State()
	found := groupsOnNetwork(s, "")
	var changes []document.Change
	for a := range s.Agents() {
		if !a.Joining() && e.daemon.documents.Get(document.Key{Owner: clusterNetwork, Name: document.AgentEntry(a.ID)}).Version > 0 {
			changes = append(changes, e.vouch(a.ID, found[a.ID], 1)...)
		}
	}
	for some := range slices.Chunk(changes, 100) {
		if _, err := e.daemon.documents.Write(e.ctx, some...); err == nil {
			continue
		}
		for _, c := range some { // one agent's conflicts must not hold up the others
			_, _ = e.daemon.documents.Write(e.ctx, c) // the next check tries again
		}
	}
}

// vouch returns a change that records an agent's current groups in launched/AGENT-ID, or nil if that document is up to
// date. If a recorded group is no longer on the agent, its miss count goes up by the miss argument, which is 0 or 1.
func (e *epoch) vouch(agent string, found map[string]bool, miss int) []document.Change {
	key := document.Key{Owner: clusterNetwork, Name: "launched/" + agent}
	current := e.daemon.documents.Get(key)
	var before launchedGroups
	_ = json.Unmarshal(current.Data, &before) // the document may not exist yet
	next := launchedGroups{Misses: map[string]int{}}
	for group, misses := range before.Misses {
		if misses+miss < mostMisses {
			next.Misses[group] = misses + miss
		}
	}
	for _, group := range slices.Sorted(maps.Keys(found)) {
		next.Misses[group] = 0
		if principal, ok := strings.CutPrefix(group, containersOf); ok {
			next.Containers = append(next.Containers, principal)
		} else if principal, ok := strings.CutPrefix(group, frontDoorsOf); ok {
			next.FrontDoors = append(next.FrontDoors, principal)
		}
	}
	data, _ := json.Marshal(next) // can't fail: only plain values
	if bytes.Equal(data, current.Data) {
		return nil
	}
	return []document.Change{{Key: key, Replaces: current.Version, Audience: document.Masters, Data: data}}
}

// groupSets maps each agent ID to a set of groups.
type groupSets map[string]map[string]bool

// groupsOnNetwork returns, for each agent, the groups that have a task or an executor on the network. To look at a
// single agent, pass its ID as the second argument. To look at all agents, pass "".
func groupsOnNetwork(s *master.State, only string) groupSets {
	found, now := groupSets{}, time.Now()
	for f := range s.Frameworks() {
		worthDecoding := func(agent string, encoded []byte) bool { // a cheap filter, so that most tasks needn't be decoded
			return (only == "" || agent == only) && bytes.Contains(encoded, []byte(clusterNetwork)) &&
				(!found[agent][containersOf+f.Principal] || bytes.Contains(encoded, []byte(frontDoorLabel)) ||
					bytes.Contains(encoded, []byte(clusternet.PrivateLabel)))
		}
		for t := range s.Tasks(f.ID) {
			if worthDecoding(t.Agent, t.Encoded) && t.Entitles(now) {
				found.add(t.Agent, f.Principal, t.Info())
			}
		}
		for x := range s.Executors(f.ID) {
			if worthDecoding(x.Agent, x.Encoded) && x.Entitles() {
				found.add(x.Agent, f.Principal, &mesos.TaskInfo{Executor: x.Info()})
			}
		}
	}
	return found
}

func (sets groupSets) add(agent, principal string, info *mesos.TaskInfo) {
	if sets[agent] == nil {
		sets[agent] = map[string]bool{}
	}
	for _, n := range slices.Concat(taskinfo.Networks(info.GetContainer()), taskinfo.Networks(info.GetExecutor().GetContainer())) {
		if n.Name == clusterNetwork && strings.TrimSpace(n.Labels[frontDoorLabel]) != "" {
			sets[agent][frontDoorsOf+principal] = true
		} else if n.Name == clusterNetwork {
			private, _ := clusternet.ParsePrivate(n.Labels[clusternet.PrivateLabel]) // the agent refuses a task with a wrong label
			sets[agent][clusternet.ZoneKey(private.Zone())+containersOf+principal] = true
		}
	}
}
