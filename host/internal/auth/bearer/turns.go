package bearer

import (
	"context"
	"crypto/sha256"
	"fmt"
	"runtime"
	"slices"
	"sync"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/strangers"
	"github.com/mezzo-cluster/mezzo/internal/turn"
)

// maxAccepted limits how many accepted tokens are remembered.
const maxAccepted = 10_000

// Turns decides whose token is checked next. Anybody can send tokens, and each can take milliseconds. So they get only half of the CPUs,
// and each source waits in its own line. The zero value is ready.
type Turns struct {
	principals, allUnknown, cpus turn.Lines
	// known is for tokens that were accepted before.
	known, unknown strangers.Lines

	mu sync.Mutex
	// accepted maps a token's hash to its principal. It only decides which line a token waits in; every token is still checked in full.
	accepted map[[sha256.Size]byte]string
	// tokens has the same hashes by principal, oldest first.
	tokens map[string][][sha256.Size]byte
}

// sender identifies the client that sent a token. principal is empty unless the token was accepted before.
type sender struct{ remote, principal string }

// senderOf returns the sender of a token. remote is the client's address.
func (t *Turns) senderOf(remote, token string) sender {
	hash := sha256.Sum256([]byte(token))
	t.mu.Lock()
	defer t.mu.Unlock()
	return sender{remote, t.accepted[hash]}
}

// remember notes that a token was accepted.
func (t *Turns) remember(token, principal string) {
	hash := sha256.Sum256([]byte(token))
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.accepted == nil {
		t.accepted, t.tokens = map[[sha256.Size]byte]string{}, map[string][][sha256.Size]byte{}
	}
	if t.accepted[hash] != "" {
		return
	}
	if len(t.accepted) >= maxAccepted {
		t.forgetOne()
	}
	t.accepted[hash], t.tokens[principal] = principal, append(t.tokens[principal], hash)
}

// forgetOne forgets the oldest token of the principal that has the most, so that nobody can push out the tokens of others.
func (t *Turns) forgetOne() {
	largest, most := "", 0
	for principal, hashes := range t.tokens {
		if len(hashes) > most {
			largest, most = principal, len(hashes)
		}
	}
	t.remove(t.tokens[largest][0])
}

// forget notes that a token is no longer accepted. Otherwise, anybody who finds it could fill its principal's line.
func (t *Turns) forget(token string) {
	hash := sha256.Sum256([]byte(token))
	t.mu.Lock()
	defer t.mu.Unlock()
	t.remove(hash)
}

func (t *Turns) remove(hash [sha256.Size]byte) {
	principal := t.accepted[hash]
	delete(t.accepted, hash)
	if i := slices.Index(t.tokens[principal], hash); i == 0 {
		t.tokens[principal] = t.tokens[principal][1:] // a full cache does this for each new token, so don't move the rest
	} else if i > 0 {
		t.tokens[principal] = slices.Delete(t.tokens[principal], i, i+1)
	}
	if len(t.tokens[principal]) == 0 {
		delete(t.tokens, principal)
	}
}

// inTurn calls check, which must not wait for anything. All tasks on a remote machine are one source, and so are all clients behind
// a proxy. So tokens that were accepted before have a second line for each source, in which principals take turns.
func (t *Turns) inTurn(ctx context.Context, from sender, check func() error) (err error) {
	atOnce := max(1, runtime.GOMAXPROCS(0)/2)
	onCPU := func() error { return t.cpus.Do(ctx, "", atOnce, check) }
	if from.principal == "" {
		// However many sources send new tokens, only a few of them are ahead of a known one.
		err = t.unknown.Do(ctx, from.remote, atOnce, func() error { return t.allUnknown.Do(ctx, "", atOnce, onCPU) })
	} else {
		err = t.principals.Do(ctx, from.principal, atOnce, func() error { return t.known.Do(ctx, from.remote, atOnce, onCPU) })
	}
	if ctx.Err() != nil {
		return fmt.Errorf("%w: %w", auth.ErrCantAuthenticate, ctx.Err())
	}
	return err
}
