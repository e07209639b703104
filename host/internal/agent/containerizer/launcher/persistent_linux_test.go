package launcher

import (
	"encoding/json"
	"errors"
	"os"
	"testing"
)

// An executor can delay its launch or an Update until its volume has been replaced. The next agent must notice that, too.
func TestReplacedVolumeIsNotMounted(t *testing.T) {
	t.Parallel()
	l, _, r := withLinkedVolume(t)
	executor, child := l.find("c"), l.newContainer("child", record{})
	executor.addChild(child)
	source := executor.record.Persistent[0].Source
	checkpoint, err := json.Marshal(executor.record.Persistent)
	executor.record.Persistent = nil
	if err = errors.Join(err, json.Unmarshal(checkpoint, &executor.record.Persistent), os.Rename(source, source+"-old"), os.Mkdir(source, 0o700)); err != nil {
		t.Fatal(err)
	}
	if executor.checkHeld(&merged{persistent: executor.record.Persistent}) == nil {
		t.Error("a delayed launch gets the next volume")
	}
	plan := &merged{inVolumes: []sharedPath{{In: source}}}
	if child.checkHeld(plan) == nil {
		t.Error("a nested container gets the next volume")
	}
	if err := errors.Join(l.Update(t.Context(), "c", r, nil, nil), child.checkHeld(plan)); err != nil {
		t.Errorf("after the executor was given the next volume: %v", err)
	}
}
