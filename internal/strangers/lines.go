package strangers

import (
	"context"

	"github.com/mezzo-cluster/mezzo/internal/turn"
)

// Lines makes requests without credentials take turns, so that a flood delays only its own source. One machine can have several
// sources, such as its users or parts of its IPv6 network. They also share a second line, so the machine gets no more turns than others.
// The zero value is ready.
type Lines struct{ sources, machines turn.Lines }

// Take waits until fewer than atOnce requests from the client's machine have a turn, or until ctx ends. ctx is the request's context, and
// remote the client's address. Unless Take returns an error, call done once when the turn is over. All callers must pass the same atOnce.
func (l *Lines) Take(ctx context.Context, remote string, atOnce int) (done func(), err error) {
	return l.take(ctx, remote, requestSource(ctx), atOnce)
}

func (l *Lines) take(ctx context.Context, remote, source string, atOnce int) (done func(), err error) {
	machine := turn.Source(remote)
	leaveSource, err := l.sources.Take(ctx, machine+" "+source, atOnce)
	if err != nil {
		return nil, err
	}
	leaveMachine, err := l.machines.Take(ctx, machine, atOnce)
	if err != nil {
		leaveSource()
		return nil, err
	}
	return func() { leaveMachine(); leaveSource() }, nil
}

// Do calls f during a turn; see Take.
func (l *Lines) Do(ctx context.Context, remote string, atOnce int, f func() error) error {
	done, err := l.Take(ctx, remote, atOnce)
	if err != nil {
		return err
	}
	defer done()
	return f()
}
