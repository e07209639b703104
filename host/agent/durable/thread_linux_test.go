package durable

import (
	"errors"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/persistent"
)

// Until the process exits, some of the agent is still running, so no other agent may start. The test isn't parallel, because it would
// keep the files of other tests open.
func TestCloseForExitKeepsTheLock(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir)
	s.CloseForExit()
	if err := s.Deleted(persistent.Folder{Path: "volume"}); err == nil {
		t.Error("the store can still be changed")
	}
	if _, err := Open(dir); !errors.Is(err, ErrInUse) {
		t.Errorf("Open = %v, want ErrInUse", err)
	}
}
