package memsize

import (
	"runtime/debug"
	"testing"
)

func TestLimitHeap(t *testing.T) {
	const own = 1 << 50 // set the limit directly, because the runtime reads GOMEMLIMIT only at startup
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(own))
	t.Setenv("GOMEMLIMIT", "off")
	if LimitHeap(); debug.SetMemoryLimit(-1) != own {
		t.Error("the environment doesn't win")
	}
	t.Setenv("GOMEMLIMIT", "")
	LimitHeap()
	if got := debug.SetMemoryLimit(-1); got <= Usable()/2 || got >= Usable() {
		t.Errorf("the limit is %d with %d usable bytes", got, Usable())
	}
}
