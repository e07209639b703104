package web

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"runtime"
	"slices"
	"strings"
	"testing"
	"weak"

	"pgregory.net/rapid"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
)

// A page has the latest parts, whichever frames it skips.
func TestFrames(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var latest, sent *frame
		page := parts{}
		for range 10 {
			want, p := rapid.MapOf(rapid.SampledFrom([]string{"a", "\"\n", "c"}), rapid.SampledFrom([]any{"x", "y"})).Draw(t, "parts"), parts{}
			for name, value := range want {
				p[name] = stamped{value, func() any { return value }}
			}
			if latest = latest.next(p); rapid.IntRange(0, 5).Draw(t, "failure") == 5 {
				latest, want = failed(errors.New("down")), nil
			}
			if rapid.Bool().Draw(t, "skipped") {
				continue
			}
			var event struct {
				Parts parts
				Error string
			}
			if err := json.Unmarshal(fmt.Appendf(nil, "{%s}", bytes.Join(latest.since(sent), nil)), &event); err != nil {
				t.Fatal(err)
			}
			maps.Copy(page, event.Parts)
			maps.DeleteFunc(page, func(_ string, value any) bool { return value == nil || event.Error != "" })
			if sent = latest; !maps.Equal(page, want) {
				t.Fatalf("the page has %v, want %v", page, want)
			}
		}
	})
}

func TestOnlyChangesAreSent(t *testing.T) {
	first := (*frame)(nil).next(parts{"a": 1, "b": stamped{1, func() any { return 1 }}})
	if got := string(bytes.Join(first.next(parts{"a": 2, "b": stamped{1, nil}}).since(first), nil)); got != `"parts":{"a":2}` {
		t.Errorf("sent %s", got)
	}
}

func TestPagesOfATable(t *testing.T) {
	for query, want := range map[string]string{
		"size=2": "[#a #b]", "size=2&page=1": "[#c]", "size=2&page=9223372036854775807": "[#c]", "size=-1&page=-1": "[#a #b #c]",
	} {
		params, _ := url.ParseQuery(query)
		p := tablePage(params, 3, slices.Values([]string{"a", "b", "c"}), func(s string) (string, any) { return s, s })
		if got := fmt.Sprint(p["order"]); got != want {
			t.Errorf("%s: %s, want %s", query, got, want)
		}
	}
}

func TestFairShares(t *testing.T) {
	tree := roleTree{"": {all: &master.Roles{}}}
	for _, name := range []string{"a/x", "a", "a", "b" + strings.Repeat("/x", 10_000)} {
		tree.get(name).compete()
	}
	for name, want := range map[string]float64{"a": 0.5, "a/x": 0.25, "b/x": 0.5, "idle": 0} {
		if got := tree.get(name).fair(); got != want {
			t.Errorf("%s: %g, want %g", name, got, want)
		}
	}
	if len(tree) > 2*maxDepth {
		t.Errorf("the tree has %d roles", len(tree))
	}
}

func TestLimits(t *testing.T) {
	var l limits
	view := func(n int) []*slot { return []*slot{{address: fmt.Sprint(n)}} }
	for step, want := range []int{maxStreams, maxViews} {
		who, n := auth.Principal{Name: fmt.Sprint(step)}, 0
		for n < 1000 && l.enter(who, view(n*step)) == nil {
			n++
		}
		l.leave(who, view(0))
		if err := l.enter(who, view(-1)); n != want || err != nil {
			t.Errorf("%d streams, want %d; after one has ended: %v", n, want, err)
		}
	}
}

// A two-byte parameter uses a hundred bytes of memory for as long as its page is open.
func TestViewsHaveFewParameters(t *testing.T) {
	u := &UI{kinds: map[string]kind{"tasks": {}}}
	for n, valid := range map[int]bool{maxParams: true, maxParams + 1: false} {
		if _, err := u.parse([]string{"tasks?a" + strings.Repeat("&a", n-1)}); (err == nil) != valid {
			t.Errorf("%d parameters: %v", n, err)
		}
	}
}

// Each view of a table has its own sorted list, which can be much larger than the page.
func TestListsAreCharged(t *testing.T) {
	t.Parallel()
	if f := (*frame)(nil).next(tablePage(nil, 100_000, slices.Values([]int(nil)), nil)); f.size() < 100_000*listEntry {
		t.Errorf("the frame counts as %d bytes", f.size())
	}
}

// A view of the past may keep only its JSON, which the viewer is charged for.
func TestPastKeepsOnlyItsFrame(t *testing.T) {
	t.Parallel()
	var boxes weak.Pointer[[100]int]
	renders := 0
	render := renderOnce(func() parts {
		value := &[100]int{7}
		boxes, renders = weak.Make(value), renders+1
		return parts{"agents0": stamped{1, func() any { return value }}}
	})
	first := (*frame)(nil).next(render())
	if runtime.GC(); boxes.Value() != nil {
		t.Error("the value is still in memory")
	}
	if second := first.next(render()); second.parts["agents0"] != first.parts["agents0"] || renders != 1 {
		t.Errorf("the part was rendered %d times, want once", renders)
	}
	if again := failed(errors.New("down")).next(render()); !bytes.Equal(again.parts["agents0"].data, first.parts["agents0"].data) {
		t.Errorf("after an error, got %s", again.parts["agents0"].data)
	}
}
