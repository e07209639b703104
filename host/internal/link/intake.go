package link

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
)

const (
	// mediumIntake and longIntake are the room in an intake, in bytes on the wire.
	mediumIntake, longIntake = 4 << 20, 2 * linkv1.MaxMessage
	// A message that takes longer than slowMessage to arrive gives up its room, so that slow agents can't block the others.
	slowMessage = time.Second
)

// intake limits how much the master reads and decodes at a time, for all peers together. Limits for each peer aren't enough, because one
// tenant's executors can make all agents send at once. A message is medium above shortMessage bytes, and long above linkv1.MaxPrompt.
type intake struct{ medium, long *semaphore.Weighted }

func newIntake() intake {
	return intake{medium: semaphore.NewWeighted(mediumIntake), long: semaphore.NewWeighted(longIntake)}
}

// takeWithin reads a message once there is room for it. The caller must call release, even after an error.
func takeWithin(ctx context.Context, room *semaphore.Weighted, r *receiver, n int) (data []byte, release func(), err error) {
	if err := room.Acquire(ctx, int64(n)); err != nil {
		return nil, func() {}, err
	}
	release = sync.OnceFunc(func() { room.Release(int64(n)) })
	defer time.AfterFunc(slowMessage, release).Stop()
	defer time.AfterFunc(patience, func() { _ = r.conn.Close() }).Stop()
	data, err = r.take(n)
	return data, release, err
}
