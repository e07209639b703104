package marathon

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func TestListingsOfGroups(t *testing.T) {
	t.Parallel()
	s := stateWith(t, "/a-b/x", "/a/b/c/x", "/a/x", "/a/y", "/ab/x", "/x").Apply(job.Change{
		Notes: map[string]string{groupNote + "/": "null", groupNote + "/a": `["/ab"]`, groupNote + "/a/d/e": "null", abandonedNote: "1"},
	})
	s.Job("a/b/c/x").Current().Time = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	type listing struct {
		ID, Version  string
		Dependencies []string
		Apps         []struct{ ID string }
		Groups       []listing
	}
	const (
		late = "2030-01-01T00:00:00.000Z"
		d    = "{/a/d  [] [] [{/a/d/e  [] [] []}]}"
		a    = "{/a " + late + " [/ab] [{/a/x} {/a/y}] [{/a/b " + late + " [] [] [{/a/b/c " + late + " [] [{/a/b/c/x}] []}]} " + d + "]}"
	)
	for id, want := range map[string]string{
		"/":  "{/ " + late + " [] [{/x}] [" + a + " {/a-b  [] [{/a-b/x}] []} {/ab  [] [{/ab/x}] []}]}",
		"/a": a, "/a/d": d, "/a/x": "", "/b": "",
	} {
		got := ""
		if answer, err := dryRun(s, http.MethodGet, id, "").getGroup(); err == nil {
			var l listing
			w := httptest.NewRecorder()
			respond(w, http.StatusOK, answer)
			must(t, json.Unmarshal(w.Body.Bytes(), &l))
			got = fmt.Sprint(l)
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", id, got, want)
		}
	}
}

// It counts the allocations of the whole process, so it can't be parallel.
func TestDeepGroupsAreMadeWhileTheyAreWritten(t *testing.T) {
	notes := map[string]string{}
	for n := range 2000 {
		notes[fmt.Sprintf("%s/%d%s", groupNote, n, strings.Repeat("/a", 60))] = "null"
	}
	c := dryRun(job.NewState().Apply(job.Change{Notes: notes}), http.MethodGet, "/", "")
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := c.getGroup()
	runtime.ReadMemStats(&after)
	if taken := after.TotalAlloc - before.TotalAlloc; err != nil || taken > 2<<20 {
		t.Errorf("a listing takes %d KiB before it's written, and the error is %v", taken>>10, err)
	}
}

// A request's group is compared with every app before its ID is checked, and that ID can have megabytes.
func TestBelowDoesNotCopyTheGroup(t *testing.T) { //nolint:paralleltest // it counts allocations
	group := "/" + strings.Repeat("a", 1000)
	var found bool
	if n := testing.AllocsPerRun(10, func() { found = below("/app", group) }); found || n > 0 {
		t.Errorf("below returns %v after %v allocations, want false after none", found, n)
	}
}
