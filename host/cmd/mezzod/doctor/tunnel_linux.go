package doctor

import (
	"context"
	"encoding/json"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/mezzo-cluster/mezzo/host/internal/daemon"
	"github.com/mezzo-cluster/mezzo/host/internal/probe"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

const (
	// sessionLifetime is how long a WireGuard handshake stays valid.
	sessionLifetime = 3 * time.Minute
	// maxPeers is the maximum number of other machines that a trial contacts or reports on.
	maxPeers = 5
)

// entry is the state that an agent's network plugin publishes through the masters. Every agent has a copy of all entries.
type entry struct {
	Hostname  string         `json:"hostname"`
	PublicKey string         `json:"public_key"`
	Endpoint  netip.AddrPort `json:"endpoint"`
	Problems  []string       `json:"problems"`
	Warnings  []string       `json:"warnings"`
}

func (e entry) lacksWireGuard() bool {
	return slices.ContainsFunc(e.Problems, func(p string) bool { return strings.Contains(p, "kernel has no WireGuard") })
}

func (t *localTrial) documents() *replica.Replica {
	documents, _ := replica.Open(daemon.DocumentDir(t.settings.Agent.WorkDir)) // on error, the replica still has the readable documents
	return documents
}

// entries returns the network state that this machine and the others have published. own is empty until the masters have received it.
func (t *localTrial) entries() (own entry, others []entry) {
	for _, d := range t.documents().All() {
		var e entry
		switch {
		case d.Key.Owner != clusternet.Name || !strings.HasPrefix(d.Key.Name, document.AgentEntry("")) || json.Unmarshal(d.Data, &e) != nil:
		case e.Hostname == t.hostname && (own.Hostname == "" || isLocal(e.Endpoint.Addr())):
			own = e
		default:
			others = append(others, e)
		}
	}
	return own, others
}

// reports returns the network plugin's problems on this machine as findings. If the trial has failed, it adds other machines' problems,
// since the cause may be there. All findings are warnings, because the plugin still lists a problem for a while after it's fixed.
func (t *localTrial) reports(failed bool) (found []Finding) {
	own, others := t.entries()
	for _, text := range slices.Concat(own.Problems, own.Warnings) {
		if f := reported(text); f.Fix == "" || t.New { // skip firewall problems if doctor.Run has already checked for them
			found = append(found, f)
		}
	}
	others = slices.DeleteFunc(others, func(e entry) bool { return !failed || len(e.Problems) == 0 })
	for _, e := range others[:min(len(others), maxPeers)] {
		for _, text := range e.Problems {
			f := reported("on " + e.Hostname + ": " + text)
			if f.Fix != "" {
				f.Fix += "    # on " + e.Hostname
			}
			found = append(found, f)
		}
	}
	return named("network", found)
}

// reported turns a network plugin's message into a finding. If the message ends with a firewall command, that becomes the Fix.
func reported(text string) Finding {
	if problem, command, found := strings.Cut(text, ": run "); found && strings.Contains(problem, " blocks ") {
		return warning(command, "%s", problem)
	}
	return warning("", "%s", text)
}

// tryTunnel waits for a WireGuard handshake with any other machine. It returns nothing if the cluster has no others.
func (t *localTrial) tryTunnel(ctx context.Context) []Finding {
	ctx, cancel := context.WithTimeout(ctx, probe.Patience)
	defer cancel()
	var asked []entry
	for {
		own, others := t.entries()
		others = slices.DeleteFunc(others, entry.lacksWireGuard)
		if own.Hostname != "" && len(others) == 0 {
			return nil
		}
		answered, waiting := handshake(own, others)
		if answered != nil {
			return []Finding{fine("WireGuard reaches %s at %s", answered.Hostname, answered.Endpoint)}
		}
		if asked = waiting; pause(ctx) != nil {
			break
		}
	}
	if len(asked) == 0 {
		return []Finding{warning("", "not tried: the agent hasn't set up WireGuard; see its log")}
	}
	return []Finding{failure("", "no WireGuard handshake with %s at %s, so containers can't reach each other\n%s",
		asked[0].Hostname, asked[0].Endpoint, t.tunnelAdvice(asked[0]))}
}

// handshake returns a peer that has a live WireGuard session. If there is none, it returns the peers that haven't answered
// yet. WireGuard sends nothing while idle, so handshake turns on keepalives. The network plugin later turns them off again.
func handshake(own entry, others []entry) (answered *entry, waiting []entry) {
	wireguard, err := wgctrl.New()
	if err != nil {
		return nil, nil
	}
	defer wireguard.Close()
	devices, _ := wireguard.Devices() // on error, no device is found, and the caller tries again
	i := slices.IndexFunc(devices, func(d *wgtypes.Device) bool { return d.PublicKey.String() == own.PublicKey })
	if i < 0 {
		return nil, nil
	}
	var wake wgtypes.Config
	for _, p := range devices[i].Peers {
		known := slices.IndexFunc(others, func(e entry) bool { return e.PublicKey == p.PublicKey.String() })
		switch {
		case known < 0:
		case time.Since(p.LastHandshakeTime) < sessionLifetime:
			return &others[known], nil
		case len(waiting) < maxPeers:
			if waiting = append(waiting, others[known]); p.PersistentKeepaliveInterval == 0 {
				wake.Peers = append(wake.Peers, wgtypes.PeerConfig{PublicKey: p.PublicKey, UpdateOnly: true,
					PersistentKeepaliveInterval: new(time.Minute)})
			}
		}
	}
	if len(wake.Peers) > 0 {
		_ = wireguard.ConfigureDevice(devices[i].Name, wake) // if this fails, the network plugin soon sends keepalives anyway
	}
	return nil, waiting
}
