package main

import (
	"slices"
	"testing"
)

// A single machine with the default addresses needs a certificate for loopback. The machines of a cluster get one only if they ask for it.
func TestLoopbackOnlyForThisMachine(t *testing.T) {
	t.Parallel()
	for _, hosts := range [][]string{nil, {"agent1,10.0.0.2"}} {
		all, err := machines(hosts)
		if err != nil {
			t.Fatal(err)
		}
		if slices.Contains(all[0], "127.0.0.1") != (hosts == nil) {
			t.Errorf("--host %q gives a certificate for %q", hosts, all[0])
		}
	}
}
