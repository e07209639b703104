//go:build unix

package agentapi

import (
	"context"
	"errors"
	"io/fs"
	"os/user"
	"strconv"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/nss"
)

func (o *owners) describe(info fs.FileInfo) file {
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return file{mode: uint32(info.Mode().Perm())}
	}
	return file{
		mode: uint32(st.Mode), nlink: int32(st.Nlink), //nolint:gosec,unconvert // the types differ between systems
		uid: o.name("u", st.Uid), gid: o.name("g", st.Gid),
	}
}

// ownersPatience is the total time that a file listing spends on looking up owners' names. After that, it shows numeric IDs.
const ownersPatience = 2 * time.Second

func (o *owners) name(kind string, id uint32) string {
	number := strconv.FormatUint(uint64(id), 10)
	o.mu.Lock()
	name, ok := o.names[kind+number]
	o.mu.Unlock()
	if ok {
		return name
	}
	began := time.Now()
	ctx, stop := context.WithTimeout(context.Background(), ownersPatience-o.waited)
	defer stop()
	name, err := lookUpOwner(ctx, kind, number)
	if o.waited += time.Since(began); err != nil {
		return number
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	const maxNames = 10_000 // limit the cache, because a task that runs as root can chown its files to any number of users
	if len(o.names) >= maxNames {
		clear(o.names)
	}
	o.names[kind+number] = name
	return name
}

// lookUpOwner returns the name of a user or a group, or its number if it has none.
func lookUpOwner(ctx context.Context, kind, number string) (string, error) {
	var err error
	if kind == "u" {
		var u *user.User
		if u, err = nss.LookupID(ctx, number); err == nil {
			return u.Username, nil
		}
	} else {
		var g *user.Group
		if g, err = nss.LookupGroupID(ctx, number); err == nil {
			return g.Name, nil
		}
	}
	if errors.As(err, new(user.UnknownUserIdError)) || errors.As(err, new(user.UnknownGroupIdError)) {
		return number, nil
	}
	return "", err
}
