package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/internal/cluster/raftfix"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/version"
)

// Status is what a master says about itself. Fields may be added, but never changed.
type Status struct {
	ID string `json:"id"`
	// Cluster is the random ID of its cluster. It is empty if the master waits to join one.
	Cluster string `json:"cluster"`
	// Process is random. It tells apart two processes that have the same ID.
	Process string `json:"process"`
	// Address is the host:port at which other masters reach it.
	Address string `json:"address"`
	// Format is the registry format that it writes now. A master that can't read that format refuses it as a leader or candidate.
	Format int `json:"format"`
	// Reads is the newest format that it reads. It can be above Format: a master of 0.3.0 writes format 4 while it has no documents.
	Reads int `json:"reads,omitempty"`
	// Documents is the version of the shared documents in its registry.
	Documents uint64          `json:"documents,omitempty"`
	Member    registry.Member `json:"member"`
	// Applied is the index of the latest change in its registry.
	Applied uint64 `json:"applied"`
	Leads   bool   `json:"leads"`
	// Released is set if it hasn't heard from a leader for so long that none can count on it.
	Released bool      `json:"released"`
	Clock    time.Time `json:"clock"`
	Problems []string  `json:"problems"`
	// LogEnd is only in the answer to Ask.
	LogEnd raftfix.LogEnd `json:"log_end,omitzero"`
	// Revisions is only in the answer to Ask, and may be nil there, too.
	Revisions *replica.Revisions `json:"revisions,omitempty"`
}

// CanRead reports whether the master reads a registry format.
func (s Status) CanRead(format int) bool { return format <= max(s.Format, s.Reads) }

func (s Status) checkRelease() error {
	return version.CheckPeer("the master at "+s.Address, s.Member.Version)
}

// Purpose is what a connection is for.
type Purpose string

// The purposes. Only connections for Raft continue after the greeting.
const (
	Ask    Purpose = "ask"    // for the other's status
	Invite Purpose = "invite" // the other to become part of the caller's cluster
	Raft   Purpose = "raft"
)

// Hello begins a connection.
type Hello struct {
	Purpose Purpose `json:"purpose"`
	From    Status  `json:"from"`
	// To is the ID of the master that the caller wants.
	To string `json:"to"`
}

// answer is the response to a Hello.
type answer struct {
	Status  Status `json:"status"`
	Refused string `json:"refused,omitempty"`
}

// Dial connects to a master and greets it. ctx limits only that, not the use of the connection.
func (k *Key) Dial(ctx context.Context, address string, h Hello) (net.Conn, Status, error) {
	raw, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, Status{}, err
	}
	stop := context.AfterFunc(ctx, func() { _ = raw.Close() })
	conn, a := tls.Client(raw, k.tls), answer{}
	if err = raftfix.WriteGreeting(conn, h); err == nil {
		err = raftfix.ReadGreeting(conn, &a)
	}
	if !stop() {
		err = fmt.Errorf("no answer: %w", ctx.Err())
	} else if a.Refused != "" {
		err = errors.New(a.Refused)
	} else if err == nil {
		err = a.Status.checkRelease()
	}
	if err != nil {
		_ = raw.Close()
		return nil, Status{}, err
	}
	return conn, a.Status, nil
}

// Greet is like Dial, but closes the connection.
func (k *Key) Greet(ctx context.Context, address string, h Hello) (Status, error) {
	conn, status, err := k.Dial(ctx, address, h)
	if err == nil {
		_ = conn.Close()
	}
	return status, err
}
