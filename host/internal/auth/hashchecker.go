package auth

import (
	"context"
	"fmt"
	"sync"

	"github.com/mezzo-cluster/mezzo/internal/cluster/user"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/turn"
)

// hashChecker compares secrets with their hashes, and keeps slow hashes from exhausting the master's CPUs. Once a user
// has sent the correct secret, the checker caches a quick hash of it for all later comparisons. Slow hashes are
// computed one at a time, and never for a client that is throttled for sending wrong secrets.
type hashChecker struct {
	guesses *guesses
	lines   turn.Lines
	quick   sync.Map // maps a user name to its cached quick hash (type learned)
}

// learned is a cached quick hash of a correct secret. Its sum field identifies the stored slow hash that the secret matched.
type learned struct {
	sum   string
	quick user.Hash
}

// matches reports whether a secret matches a hash. It returns an error if it couldn't compare them.
func (c *hashChecker) matches(ctx context.Context, who guesser, hash user.Hash, secret string) (bool, error) {
	if quick := c.quickest(who.principal, hash); !quick.Slow() {
		return quick.Matches(secret), nil
	}
	admit.From(ctx).Pause()
	// For fairness, wait in three queues: first by address and user name, then by address, and then in a global queue. That
	// way, a client waits for at most one check from each other address, and one from each other user name at its own address.
	for _, line := range []string{who.address + " " + who.principal, who.address, "all"} {
		done, err := c.lines.Take(ctx, line, 1)
		if err != nil {
			return false, fmt.Errorf("%w: %w", ErrCantAuthenticate, err)
		}
		defer done() //nolint:gocritic,revive // hold all three slots until the hash is computed
		if quick := c.quickest(who.principal, hash); !quick.Slow() {
			return quick.Matches(secret), nil
		}
		if err := c.guesses.check(who, true); err != nil {
			return false, err
		}
	}
	right := hash.Matches(secret)
	if right {
		c.quick.Store(who.principal, learned{string(hash.Sum), user.QuickHash(secret)})
	}
	return right, nil
}

func (c *hashChecker) quickest(name string, stored user.Hash) user.Hash {
	value, _ := c.quick.Load(name)
	if known, ok := value.(learned); ok && known.sum == string(stored.Sum) {
		return known.quick
	}
	return stored
}
