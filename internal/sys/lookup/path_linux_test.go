package lookup

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

// A task can slow down every try with deep folders, and make it fail by renaming a file.
func TestSlowLookupsGiveUpSooner(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for each, want := range map[time.Duration]int{5 * time.Microsecond: 1000, 25 * time.Millisecond: 8} {
			tries := 0
			_, err := retry(func() (int, error) { tries++; time.Sleep(each); return -1, unix.EAGAIN })
			if tries != want || !errors.Is(err, unix.EAGAIN) {
				t.Errorf("if a try takes %v, there are %d, want %d; the error is %v", each, tries, want, err)
			}
		}
	})
}
