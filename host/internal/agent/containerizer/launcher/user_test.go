//go:build unix

package launcher

import (
	"os/user"
	"testing"
)

// Policies only know the name root, so a task can't get uid 0 through another name.
func TestRootHasOneName(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, uid string
		ok        bool
	}{{"root", "0", true}, {"toor", "0", false}, {"0", "0", false}, {"web", "1000", true}, {"web", "x", false}} {
		if _, err := uidOf(&user.User{Username: "root", Uid: c.uid}, c.name); (err == nil) != c.ok {
			t.Errorf("user %s with uid %s: %v", c.name, c.uid, err)
		}
	}
}
