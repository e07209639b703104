//go:build linux

package cni

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk"
)

// Waiting containers keep their records in memory, and Recover reads all of them. So a record must not be much larger than what the task
// asked for. CNI plugins still get all of it, even after a restart.
func TestRecordStaysSmall(t *testing.T) {
	f := newFixture(t)
	f.plugin("note", `cat > `+f.path("$CNI_COMMAND")+`; echo '{"cniVersion": "1.0.0"}'`)
	note := map[string]any{"type": "note"}
	f.network("blue", note, note, note)
	const size = 8000
	s := f.spec("wordy", "blue")
	s.Networks[0].Groups = []string{strings.Repeat("<", size)}
	s.Networks[0].Labels = map[string]string{"key": strings.Repeat("\x01", size)}
	f.prepare(s)
	record, err := os.ReadFile(filepath.Join(f.i.folder(s.Container), recordName))
	if err != nil || len(record) > 3*size {
		t.Errorf("the record has %d bytes for a network_info of %d; error: %v", len(record), 2*size, err)
	}
	f.restart()
	f.cleanup(s)
	for _, command := range []string{"ADD", "DEL"} {
		got, err := os.ReadFile(f.path(command))
		if err != nil || strings.Count(string(got), `\u003c`) != size || strings.Count(string(got), `\u0001`) != size {
			t.Errorf("%s lacks the group or the label: %.200s; error: %v", command, got, err)
		}
	}
}

func TestTooManyAddresses(t *testing.T) {
	f := newFixture(t)
	f.network("blue", map[string]any{"type": "loopback"})
	s := f.spec("greedy", "blue")
	s.Networks[0].Addresses = slices.Repeat([]string{"::"}, 101)
	defer f.cleanup(s)
	if _, err := f.i.Prepare(t.Context(), s); sdk.CodeOf(err) != sdk.InvalidArgument || !strings.Contains(err.Error(), "101 addresses") {
		t.Errorf("Prepare returned %v", err)
	}
}
