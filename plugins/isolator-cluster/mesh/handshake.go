//go:build linux

package mesh

import (
	"fmt"
	"slices"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

const (
	// sessionLifetime is how long a WireGuard session lasts. After that, sending requires a new handshake.
	sessionLifetime = 3 * time.Minute
	// replyTime is how long a peer may be silent after it was sent data. WireGuard answers within ten seconds, if only with a keepalive.
	replyTime = 12 * time.Second
	// keepaliveBytes is the size of a keepalive packet. Peers don't reply to keepalives.
	keepaliveBytes = 32
)

// handshakes detects peers that don't respond. WireGuard sends nothing while idle, so an old handshake alone means nothing. A peer
// counts as silent in two cases: an attempt to start a session leads to no handshake, or data sent during a session gets no reply.
type handshakes struct {
	patience time.Duration
	peers    map[wgtypes.Key]contact
	now      time.Time // the time of the last observation
}

type contact struct {
	added          time.Time
	sent, received int64
	// asked is when we first saw the device send data that the peer hasn't replied to. It's zero if there is no such data.
	asked time.Time
	// unanswered is when we first saw the device try to send without a session. It's zero while there is a session.
	unanswered time.Time
}

func (c contact) lacksReply(now time.Time) bool {
	return !c.asked.IsZero() && now.Sub(c.asked) >= replyTime
}

func (h *handshakes) forget() { h.peers = nil }

func (h *handshakes) observe(peers []wgtypes.Peer, now time.Time) {
	next := make(map[wgtypes.Key]contact, len(peers))
	for _, p := range peers {
		c, known := h.peers[p.PublicKey]
		switch {
		case !known:
			c.added = now
		case now.Sub(p.LastHandshakeTime) < sessionLifetime:
			c.unanswered = time.Time{}
		case p.TransmitBytes > c.sent && c.unanswered.IsZero():
			c.unanswered = now
		}
		switch {
		case !known || p.ReceiveBytes != c.received:
			c.asked = time.Time{}
		case p.TransmitBytes > c.sent+keepaliveBytes && c.asked.IsZero():
			c.asked = now
		}
		c.sent, c.received = p.TransmitBytes, p.ReceiveBytes
		next[p.PublicKey] = c
	}
	h.peers, h.now = next, now
}

// probed returns the peers to probe with keepalives. The agents form a ring in which each probes the next. That reveals a blocked
// port before a job needs it, without traffic between all pairs. Silent peers are probed too, so that we notice when they recover.
func (h *handshakes) probed(ownID string, peers []peer) map[wgtypes.Key]bool {
	probed := map[wgtypes.Key]bool{}
	for key, c := range h.peers {
		if !c.unanswered.IsZero() || c.lacksReply(h.now) {
			probed[key] = true
		}
	}
	next := peers[max(0, slices.IndexFunc(peers, func(p peer) bool { return p.agentID > ownID }))]
	// Wait a little before probing a new peer, because the peer may not know this agent yet. It would then ignore the
	// handshake, and WireGuard would stall for five seconds.
	if c, known := h.peers[next.key]; known && h.now.Sub(c.added) >= h.patience/4 {
		probed[next.key] = true
	}
	return probed
}

func (h *handshakes) problem(peers []peer) error {
	silent := slices.DeleteFunc(slices.Clone(peers), func(p peer) bool {
		c := h.peers[p.key]
		lacksSession := !c.unanswered.IsZero() && h.now.Sub(c.unanswered) >= h.patience
		return !lacksSession && !c.lacksReply(h.now)
	})
	if len(silent) == 0 {
		return nil
	}
	first, others := silent[0], ""
	if len(silent) > 1 {
		others = " and other machines"
	}
	return fmt.Errorf("no WireGuard handshake with %s at %s%s: if that machine is running, allow UDP port %d between all agents",
		first.hostname, first.endpoint, others, first.endpoint.Port())
}
