package follower

import (
	"encoding/json"
	"fmt"
	"os"

	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
)

// wayBack is the file with the state after a failure of the present attempt. It's written before the attempt begins, so that going
// back takes only a rename, which works on a full disk.
func (f *Follower) wayBack() string { return f.member.StateFile() + ".back" }

// save makes a state the daemon's. After an error, nothing has changed.
func (f *Follower) save(s clusterfile.State) error {
	if s.Trying != nil {
		if err := write(f.wayBack(), failed(s, *s.Trying, "it went back while its disk was full; its log has the reason")); err != nil {
			return err
		}
	}
	if err := write(f.member.StateFile(), s); err != nil {
		return err
	}
	if s.Trying == nil {
		_ = os.Remove(f.wayBack()) // the next attempt would replace it
	}
	f.use(s)
	return nil
}

// goBack is like save, for a state that ends the attempt without keeping it. The state is in use even after an error.
func (f *Follower) goBack(s clusterfile.State) error {
	err := f.save(s)
	if err != nil && f.state.Trying != nil {
		err = os.Rename(f.wayBack(), f.member.StateFile())
	}
	f.use(s)
	return err
}

func (f *Follower) use(s clusterfile.State) {
	f.state = s
	f.trying.Store(s.Trying != nil)
}

func write(path string, s clusterfile.State) error {
	text, _ := json.Marshal(s)                                  // can't fail
	if err := atomicfile.Write(path, text, 0o600); err != nil { // tasks without an image see the folder
		return fmt.Errorf("save the copy of the cluster's file: %w", err)
	}
	return nil
}
