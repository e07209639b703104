package daemon

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

func TestSpareProcessorsComeAndGo(t *testing.T) {
	t.Setenv("GOMAXPROCS", "")
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	runtime.SetDefaultGOMAXPROCS()
	usual, raised := runtime.GOMAXPROCS(0), leastProcessors
	if runtime.NumCPU() >= leastProcessors {
		raised = usual
	}
	synctest.Test(t, func(t *testing.T) {
		var s spareProcessors
		for range 3 {
			s.want()
			time.Sleep(spareTime - time.Second)
			if got := runtime.GOMAXPROCS(0); got != raised {
				t.Errorf("%d processors during heavy work, want %d", got, raised)
			}
		}
		time.Sleep(2 * time.Second)
		synctest.Wait()
		if got := runtime.GOMAXPROCS(0); got != usual {
			t.Errorf("%d processors afterwards, want %d", got, usual)
		}
	})
}
