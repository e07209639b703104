package daemon

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/task/taskinfo"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// An address on the network cluster gives access to a team's containers, so an agent's word isn't enough to get one. Only the leader
// knows what it has authorized and launched, and it tells the network's plugin here.
const (
	// clusterNetwork is the name of the network, and of its plugins.
	clusterNetwork = "cluster"
	frontDoorLabel = "mezzo.front_door"
)

// Witness implements link.EntryHandler. With an agent's entry for the network, it writes the document launched/AGENT-ID.
func (h linkHandler) Witness(agent string, entry document.Change) []document.Change {
	if entry.Owner != clusterNetwork || entry.Delete {
		return nil
	}
	key := document.Key{Owner: clusterNetwork, Name: "launched/" + agent}
	current := h.epoch.daemon.documents.Get(key)
	data, _ := json.Marshal(launchedOnNetwork(h.epoch.loop.State(), agent)) // only strings
	if bytes.Equal(data, current.Data) {
		return nil
	}
	return []document.Change{{Key: key, Replaces: current.Version, Audience: document.Masters, Data: data}}
}

// launchedOnNetwork returns the principals for which a master has launched ordinary containers on an agent's network cluster, and those
// for which it has launched front doors. The result has the form of lease.Launched.
func launchedOnNetwork(s *master.State, agent string) map[string][]string {
	a := s.Agent(agent)
	if a == nil {
		return nil
	}
	found := map[bool]map[string]bool{false: {}, true: {}}
	for _, use := range a.Uses {
		f := s.Framework(use.Framework)
		for t := range s.Tasks(use.Framework) {
			if f == nil || t.Agent != agent || !bytes.Contains(t.Encoded, []byte(clusterNetwork)) { // the last saves decoding
				continue
			}
			_, decode := s.Launched(agent, f.ID, t.ID, "")
			if decode == nil {
				continue
			}
			info := decode()
			for _, n := range slices.Concat(taskinfo.Networks(info.GetContainer()), taskinfo.Networks(info.GetExecutor().GetContainer())) {
				if n.Name == clusterNetwork {
					found[strings.TrimSpace(n.Labels[frontDoorLabel]) != ""][f.Principal] = true
				}
			}
		}
	}
	return map[string][]string{"containers": slices.Sorted(maps.Keys(found[false])), "front_doors": slices.Sorted(maps.Keys(found[true]))}
}
