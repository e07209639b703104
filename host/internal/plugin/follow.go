package plugin

import (
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// The pause before a stream is reopened grows from firstPause to lastPause.
const (
	firstPause = 50 * time.Millisecond
	lastPause  = 5 * time.Second
)

// Follow keeps a stream to a plugin open. It calls read, which must open the stream and read it to its end, again and
// again. It returns read's error once read reports that it's done, or ctx's error when ctx ends. The pause between
// calls grows while streams end quickly.
func Follow(ctx context.Context, read func() (done bool, err error)) error {
	pause := backoff.Backoff{First: firstPause, Last: lastPause}
	for {
		began := time.Now()
		if done, err := read(); done {
			return err
		}
		if time.Since(began) > lastPause {
			pause.Reset()
		}
		if err := pause.Wait(ctx); err != nil {
			return err
		}
	}
}
