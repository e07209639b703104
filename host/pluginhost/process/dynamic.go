package process

import (
	"hash/fnv"
	"iter"
	"os"
	"os/user"
	"strconv"
)

// The range of dynamic user IDs. Linux distributions and systemd don't assign them to accounts.
const (
	firstDynamic = 60706
	lastDynamic  = 61183
)

// HasDynamicUsers reports whether this process can change users. If not, a plugin with a Dynamic user runs as its host's user.
func HasDynamicUsers() bool { return os.Geteuid() == 0 }

// DynamicIDs returns the dynamic user IDs that no account has. The order is the same for the same seed, so that a plugin
// usually keeps its ID after a restart.
func DynamicIDs(seed string) iter.Seq[int] {
	h := fnv.New32a()
	_, _ = h.Write([]byte(seed)) // never fails
	const count = lastDynamic - firstDynamic + 1
	return func(yield func(int) bool) {
		for i := range uint32(count) {
			id := firstDynamic + int((h.Sum32()%count+i)%count)
			if _, err := user.LookupId(strconv.Itoa(id)); err != nil && !yield(id) {
				return
			}
		}
	}
}
