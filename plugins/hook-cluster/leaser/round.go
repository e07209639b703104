package leaser

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// cursorName is the name of the document that stores where the next search for a free block starts.
const cursorName = "cursor"

// batchBytes limits a round's write so that it fits into one message. Further leases wait for the next round.
const batchBytes = 1 << 20

// entry is the document in which an agent has written its lease.Request.
type entry struct {
	lease.Request

	agentID string
	version uint64
	invalid error
}

// round computes the next write from a snapshot of the documents.
type round struct {
	settings  settings
	owner     string
	documents document.Set

	entries []entry                // oldest first
	leases  map[string]lease.Lease // by agent ID; only agents that have an entry are included
	keys    map[string]string      // the agent ID for each public key
	pool    *pool
	zones   zoneUsage
	report  clusternet.Report

	changes []document.Change
	size    int // total size of the changes' data
}

func newRound(s settings, owner string, documents document.Set) *round {
	return &round{
		settings: s, owner: owner, documents: documents,
		leases: map[string]lease.Lease{}, keys: map[string]string{}, zones: zoneUsage{},
	}
}

// plan returns the changes that answer the agents' requests. There are none if the documents are up to date.
func (r *round) plan() []document.Change {
	r.readEntries()
	r.readLeases()
	r.forgetLaunches()
	network := r.chooseNetwork()
	r.put(lease.NetworkName, document.Cluster, network)
	r.fillPool(network)
	for _, e := range r.entries {
		if r.size < batchBytes {
			r.answer(e)
		}
	}
	r.collectFindings()
	r.put(clusternet.ReportName, document.Masters, r.report)
	if len(r.changes) > 0 {
		r.changes = append(r.changes, r.change(cursorName, document.Masters, r.pool.cursor()))
	}
	return r.changes
}

func (r *round) readEntries() {
	for key, d := range r.documents {
		if id, ok := strings.CutPrefix(key.Name, document.AgentEntry("")); ok {
			e := entry{agentID: id, version: d.Version}
			e.invalid = json.Unmarshal(d.Data, &e.Request)
			e.invalid = cmp.Or(e.invalid, e.Validate())
			r.entries = append(r.entries, e)
		}
	}
	// Sort oldest first. If two entries have the same public key, the older entry belongs to the key's real owner,
	// because nobody can copy a key before its owner has published it.
	slices.SortFunc(r.entries, func(a, b entry) int {
		return cmp.Or(cmp.Compare(a.version, b.version), strings.Compare(a.agentID, b.agentID))
	})
}

// readLeases reads the lease of each agent that has an entry, and deletes all other leases.
func (r *round) readLeases() {
	for key, d := range r.documents {
		id, ok := lease.AgentOf(key.Name)
		if !ok {
			continue
		}
		var l lease.Lease
		if r.get(document.AgentEntry(id)).Version == 0 {
			r.changes = append(r.changes, document.Change{Key: key, Replaces: d.Version, Delete: true})
		} else if json.Unmarshal(d.Data, &l) == nil {
			r.leases[id] = l
			r.keys[l.PublicKey] = id
		}
	}
}

// forgetLaunches deletes the lease.Launched documents of agents whose request documents no longer exist.
func (r *round) forgetLaunches() {
	for key, d := range r.documents {
		if id, ok := strings.CutPrefix(key.Name, lease.LaunchedName("")); ok && r.get(document.AgentEntry(id)).Version == 0 {
			r.changes = append(r.changes, document.Change{Key: key, Replaces: d.Version, Delete: true})
		}
	}
}

// chooseNetwork returns the configured range. If agents have blocks outside that range, it keeps the previous range.
func (r *round) chooseNetwork() lease.Network {
	wanted := lease.Network{Range: r.settings.addresses}
	var current lease.Network
	if json.Unmarshal(r.get(lease.NetworkName).Data, &current) != nil || !current.Range.Addr().Is4() {
		return wanted
	}
	outside := func(b lease.Block) bool {
		return !wanted.Range.Contains(b.Prefix.Addr()) || b.Prefix.Bits() < wanted.Range.Bits()
	}
	for _, id := range slices.Sorted(maps.Keys(r.leases)) {
		if l := r.leases[id]; slices.ContainsFunc(slices.Concat(l.Blocks, l.Withdrawn), outside) {
			r.problem("the range stays %s, because agents such as %s have blocks outside the new range %s: "+
				"choose a range that contains the old one, or let those agents leave the cluster and join again",
				current.Range, printable(l.Hostname), wanted.Range)
			return current
		}
	}
	return wanted
}

func (r *round) fillPool(network lease.Network) {
	var cursor netip.Addr
	_ = json.Unmarshal(r.get(cursorName).Data, &cursor) // without a cursor, the search starts at the beginning
	r.pool = newPool(network.Range, r.settings.blockBits, cursor)
	for _, l := range r.leases {
		for _, b := range slices.Concat(l.Blocks, l.Withdrawn) {
			r.pool.reserve(b.Prefix)
			r.zones.add(b.Group)
		}
	}
}

// answer updates an agent's lease in response to the agent's request. Some time after a group's last task on the agent ends,
// the group loses its address blocks there, even if the agent still asks for them.
func (r *round) answer(e entry) {
	l, launched := r.leases[e.agentID], r.launched(e.agentID)
	followTasks(&l, launched)
	l.Refusal, l.Refused, l.Unproven = "", nil, nil
	switch owner, taken := r.keys[e.PublicKey]; {
	case e.invalid != nil:
		l.Refusal = "the agent's request is invalid: " + printable(e.invalid.Error())
	case taken && owner != e.agentID:
		l.Refusal = "the agent's WireGuard key is that of agent " + owner + ": delete wireguard.json in the plugin's data folder, and restart the agent"
		for _, w := range e.Wants {
			l.Refused = append(l.Refused, w.Group)
		}
	default:
		l.Hostname, l.PublicKey, l.Endpoint, l.Addresses = e.Hostname, e.PublicKey, e.Endpoint, e.Addresses
		l.ReadsTags = e.ReadsTags
		r.keys[e.PublicKey] = e.agentID
		for _, w := range e.Wants {
			if _, has := l.BlocksOf(w.Group); has > 0 || launched.Has(w.Group) {
				r.grant(&l, w)
			} else {
				l.Unproven = append(l.Unproven, w.Group)
			}
		}
	}
	r.leases[e.agentID] = l
	r.put(lease.Name(e.agentID), document.Cluster, l)
}

// followTasks withdraws the blocks of groups that have no more tasks on the agent, and restores them when a group has a task again.
// It frees the blocks of a zone instead, because zones come and go with projects and previews.
func followTasks(l *lease.Lease, launched lease.Launched) {
	all, inUse := slices.Concat(l.Blocks, l.Withdrawn), len(l.Blocks)
	l.Blocks, l.Closing, l.Withdrawn = nil, nil, nil
	for i, b := range all {
		standing, known := launched.StandingOf(b.Group)
		if standing == lease.Withdrawn && (known || i >= inUse) {
			if b.Zone == "" {
				l.Withdrawn = append(l.Withdrawn, b)
			}
			continue
		}
		l.Blocks = append(l.Blocks, b)
		if standing == lease.Closing && !slices.Contains(l.Closing, b.Group) {
			l.Closing = append(l.Closing, b.Group)
		}
	}
}

// launched returns the principals that have tasks on an agent. Only those principals get blocks there. Otherwise, a
// compromised agent could ask for any team's block, and so join that team's network.
func (r *round) launched(agentID string) (l lease.Launched) {
	_ = json.Unmarshal(r.get(lease.LaunchedName(agentID)).Data, &l) // no document means no tasks
	return l
}

// grant adds address blocks to a lease until w.Group has at least w.Addresses addresses. If it can't, it records the reason in the lease.
func (r *round) grant(l *lease.Lease, w lease.Want) {
	for _, has := l.BlocksOf(w.Group); has < w.Addresses; {
		refusal := r.zones.refusal(w.Group, r.pool.free)
		if limit := r.reachedLimit(l, w.Group); limit != "" {
			refusal = "the agent has its limit of " + limit + ": raise max_blocks_per_agent in the masters' plugin"
		}
		if refusal != "" {
			l.Refusal, l.Refused = refusal, append(l.Refused, w.Group)
			return
		}
		block, found := r.pool.take()
		if !found {
			l.Refusal = fmt.Sprintf("the range %s is used up: set a larger range that contains it in the masters' plugin, "+
				"or free the blocks of agents that won't come back with `mezzo agent gone`", r.pool.addresses)
			l.Refused = append(l.Refused, w.Group)
			return
		}
		l.Blocks = append(l.Blocks, lease.Block{Group: w.Group, Prefix: block})
		r.zones.add(w.Group)
		has += lease.Size(block)
	}
}

// reachedLimit describes the limit that keeps a group from getting another block, or returns "". A team can make up any number
// of zones. So their blocks count separately from the others, and one principal must leave a quarter of them to other principals.
func (r *round) reachedLimit(l *lease.Lease, g lease.Group) string {
	var ordinary, private, own int
	for _, b := range slices.Concat(l.Blocks, l.Withdrawn) {
		if b.Zone == "" {
			ordinary++
			continue
		}
		private++
		if b.Principal == g.Principal {
			own++
		}
	}
	most := r.settings.maxBlocks
	switch share := most - most/4; {
	case g.Zone == "" && ordinary >= most:
		return fmt.Sprintf("%d blocks of addresses", most)
	case g.Zone != "" && private >= most:
		return fmt.Sprintf("%d blocks of addresses for private networks", most)
	case g.Zone != "" && own >= share:
		return fmt.Sprintf("%d blocks of addresses for the private networks of one team", share)
	}
	return ""
}

func (r *round) get(name string) document.Document {
	return r.documents[document.Key{Owner: r.owner, Name: name}]
}

func (r *round) put(name string, audience document.Audience, value any) {
	if c := r.change(name, audience, value); !bytes.Equal(c.Data, r.get(name).Data) {
		r.changes = append(r.changes, c)
		r.size += len(c.Data)
	}
}

func (r *round) change(name string, audience document.Audience, value any) document.Change {
	data, _ := json.Marshal(value) // can't fail
	return document.Change{Key: document.Key{Owner: r.owner, Name: name}, Replaces: r.get(name).Version, Audience: audience, Data: data}
}
