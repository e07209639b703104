package plugin

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"sync"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin/process"
)

// dynamicUsers are the user IDs that a host has claimed for its plugins. A claim is a locked folder, so other hosts see it, and it ends
// if the host dies.
type dynamicUsers struct {
	mu       sync.Mutex
	ids      map[string]int // by Spec.String
	releases []func()
}

// claim returns a plugin's dynamic user ID, which no other plugin has. It returns 0 if the plugin doesn't get one.
func (u *dynamicUsers) claim(o Options, s Spec) (int, error) {
	if s.User != process.Dynamic || !process.HasDynamicUsers() {
		return 0, nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if id, ok := u.ids[s.String()]; ok {
		return id, nil
	}
	for id := range process.DynamicIDs(filepath.Join(o.RuntimeDir, s.processName())) {
		release, err := claimDir(filepath.Join(cmp.Or(o.UsersDir, o.RuntimeDir), "user-"+strconv.Itoa(id)))
		if errors.Is(err, ErrInUse) {
			continue
		}
		if err != nil {
			return 0, fmt.Errorf("claim a dynamic user: %w", err)
		}
		u.ids[s.String()], u.releases = id, append(u.releases, release)
		return id, nil
	}
	return 0, errors.New("claim a dynamic user: accounts and other plugins have all the IDs; name a user instead")
}

// release gives up all IDs. The plugins must have ended.
func (u *dynamicUsers) release() {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, release := range u.releases {
		release()
	}
	u.ids, u.releases = map[string]int{}, nil
}
