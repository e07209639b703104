//go:build unix

package launcher

import (
	"os"
	"testing"
)

// Every release can read the first release's checkpoints, because containers keep running when the agent is upgraded.
func TestCheckpointOfFirstRelease(t *testing.T) {
	t.Parallel()
	b, err := os.ReadFile("testdata/checkpoint-v1.json")
	if err != nil {
		t.Fatal(err)
	}
	r, err := parseRecord(b)
	if err != nil {
		t.Fatal(err)
	}
	if h := r.Handles["h"]; r.Task != "ended" || r.Pid != 13123 || r.Start != 145213 || h.HandleVersion != 7 || string(h.Data) != "h/ended" {
		t.Errorf("%+v", r)
	}
}
