package launcher

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
	"github.com/mezzo-cluster/mezzo/sdk/nss"
)

// idRanges allocates ranges of the machine's IDs to user namespaces. Each principal gets its own range, because the
// kernel tells users apart only by ID (as in SO_REUSEPORT and per-user limits). A range is identified by its first ID.
type idRanges struct {
	mu     sync.Mutex
	owners map[uint32]string // the principals, by range; nil until they're read
	ranges map[string]uint32 // the reverse of owners, for ranges within principalIDs
}

// principalIDs returns the IDs [start, end) from which each principal's range is allocated. These IDs come after the shared
// range. A principal's range is aligned to its size, so two such ranges never partly overlap, even if the shared range moves.
func principalIDs(shared uint32) (start, end uint32) {
	const size, most, ceiling = initproto.UserIDs, 4095, 1 << 31 // some programs treat higher IDs as negative
	start = min((shared+2*size-1)/size*size, ceiling)
	return start, min(start+most*size, ceiling)
}

// firstID returns the UID on the machine that the container's root maps to, if the container gets a user namespace.
func (l *Launcher) firstID(s *containerizer.Spec) (uint32, error) {
	if s.Trust != containerizer.InNamespace || s.Principal == "" {
		return l.config.Privileges.FirstID, nil
	}
	folder := filepath.Join(cmp.Or(l.config.WorkDir, l.config.RuntimeDir), "users")
	first, err := l.ids.of(s.Principal, folder, l.config.Privileges.FirstID)
	if err != nil {
		return 0, fmt.Errorf("find the IDs for the user namespace of principal %.100q: %w", s.Principal, err)
	}
	return first, nil
}

// of returns a principal's range, and allocates one if necessary. The search for a free range starts at a hash of the
// principal's name, so a principal gets the same range on most agents.
func (r *idRanges) of(principal, folder string, shared uint32) (uint32, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	start, end := principalIDs(shared)
	if err := r.load(folder, start, end); err != nil {
		return 0, err
	}
	if first, ok := r.ranges[principal]; ok {
		return first, nil
	}
	used, err := rangesOfAccounts()
	if err != nil {
		return 0, err
	}
	sum, count := sha256.Sum256([]byte(principal)), (end-start)/initproto.UserIDs
	for i := range count {
		first := start + (binary.BigEndian.Uint32(sum[:])%count+i)%count*initproto.UserIDs
		if _, taken := r.owners[first]; taken || used[first] {
			continue
		}
		if err := writeDurably(filepath.Join(folder, fmt.Sprint(first)), principal+"\n"); err != nil {
			r.owners = nil // read the folder again next time, because the file may exist despite the error
			return 0, err
		}
		r.owners[first], r.ranges[principal] = principal, first
		return first, nil
	}
	return 0, fmt.Errorf("no range of IDs is left (an operator can remove former principals from %s, or lower user_namespace_first_id)", folder)
}

// load reads the assigned ranges from folder, unless they're cached. Each range has a file there, which holds the principal's name.
func (r *idRanges) load(folder string, start, end uint32) error {
	if r.owners != nil {
		return nil
	}
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return err
	}
	entries, err := os.ReadDir(folder)
	if err != nil {
		return err
	}
	owners, ranges := map[uint32]string{}, map[string]uint32{}
	for _, e := range entries {
		id, err := strconv.ParseUint(e.Name(), 10, 32)
		if err != nil || id%initproto.UserIDs != 0 {
			continue
		}
		text, err := os.ReadFile(filepath.Join(folder, e.Name()))
		if err != nil {
			return err
		}
		first, principal := uint32(id), strings.TrimSuffix(string(text), "\n")
		if owners[first] = principal; first >= start && first < end {
			ranges[principal] = cmp.Or(ranges[principal], first)
		}
	}
	r.owners, r.ranges = owners, ranges
	return nil
}

// rangesOfAccounts returns the ranges in which the machine has a user or a group.
func rangesOfAccounts() (map[uint32]bool, error) {
	users, groups, err := localAccounts()
	if err != nil {
		return nil, err
	}
	// Use a short timeout and ignore errors: many directory services list nothing or take minutes, and other launches are waiting.
	ctx, stop := context.WithTimeout(context.Background(), time.Second)
	defer stop()
	_, _ = addAccounts(ctx, users, nss.Users), addAccounts(ctx, groups, nss.Groups)
	used := map[uint32]bool{}
	for _, accounts := range []map[int]string{users, groups} {
		for id := range accounts {
			used[uint32(id)/initproto.UserIDs*initproto.UserIDs] = true //nolint:gosec // IDs fit in 32 bits
		}
	}
	return used, nil
}

// writeDurably writes a file atomically, and syncs it and its folder, which may be new.
func writeDurably(path, text string) error {
	if err := atomicfile.Write(path, []byte(text), 0o600); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(filepath.Dir(path)))
}
