package adhoc

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

func TestLimitsOfAnOwner(t *testing.T) {
	t.Parallel()
	table, _ := Recover(t.Context(), Config{}, nil, nil)
	add := func(owner string, n int) (*Container, error) {
		c := &Container{Name: fmt.Sprint(owner, ".", n), ID: fmt.Sprint(owner, n), Owner: owner, Life: newLife()}
		return c, table.makeRoom(c, resource.Resources{})
	}
	for n := range maxKept + maxRunning {
		c, err := add("busy", n)
		if err != nil {
			t.Fatalf("container %d: %v", n, err)
		}
		if n < maxKept {
			c.end.At = time.Unix(int64(n), 0)
			c.ended.reach()
			c.cleaned.reach()
		}
	}
	if n := len(table.All()); n != maxKept || table.Get(fmt.Sprint("busy.", maxRunning-1)) != nil {
		t.Errorf("%d containers are kept, want the newest %d", n, maxKept)
	}
	if _, err := add("busy", -1); !errors.Is(err, ErrTooMany) {
		t.Errorf("one more running container: %v", err)
	}
	if _, err := add("other", 0); err != nil {
		t.Errorf("another owner: %v", err)
	}
}

// An image can make the reason for a failure long, and a principal can have a thousand containers that keep theirs.
func TestLongFailure(t *testing.T) {
	t.Parallel()
	l := newLife()
	l.advance(containerizer.Failed{Message: strings.Repeat("x", 64<<10)})
	if n := len(l.End().Failure); n > maxFailure+100 {
		t.Errorf("the container keeps %d bytes", n)
	}
}
