package process

import (
	"context"
	"hash/fnv"
	"iter"
	"os"
	"strconv"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/nss"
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
		ctx, stop := context.WithTimeout(context.Background(), 2*time.Second) // plugins start even if a directory server is down
		defer stop()
		for i := range uint32(count) {
			id := firstDynamic + int((h.Sum32()%count+i)%count)
			if _, err := nss.LookupID(ctx, strconv.Itoa(id)); err != nil && !yield(id) {
				return
			}
		}
	}
}
