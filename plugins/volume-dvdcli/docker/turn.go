//go:build linux

package docker

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/turn"
	"github.com/mezzo-cluster/mezzo/sdk"
)

// longestTurn keeps a slow call from holding up the others.
const longestTurn = time.Second

// turns gives each driver one mount or unmount at a time. With several at once, rclone can hang until it's restarted. Users take turns,
// so that one with many volumes doesn't keep the others waiting. The zero value is ready.
type turns struct{ users, drivers turn.Lines }

// do calls f when it's the user's turn.
//
// f's context lasts for the whole turn, even if ctx ends. A driver keeps working after its caller hangs up, so a tenant could otherwise make
// calls overlap by killing its tasks.
func (t *turns) do(ctx context.Context, driver string, user uint32, f func(context.Context) error) error {
	const busy = "driver %q is busy with other volumes: %w"
	leaveUser, err := t.users.Take(ctx, fmt.Sprint(driver, "/", user), 1)
	if err != nil {
		return sdk.Errorf(sdk.Unavailable, busy, driver, err)
	}
	leaveDriver, err := t.drivers.Take(ctx, driver, 1)
	if err != nil {
		leaveUser()
		return sdk.Errorf(sdk.Unavailable, busy, driver, err)
	}
	leave := sync.OnceFunc(func() { leaveDriver(); leaveUser() })
	defer leave()
	call, hangUp := context.WithCancel(context.WithoutCancel(ctx))
	defer hangUp()
	defer time.AfterFunc(longestTurn, func() {
		leave()
		select {
		case <-ctx.Done():
			hangUp()
		case <-call.Done():
		}
	}).Stop()
	return f(call)
}
