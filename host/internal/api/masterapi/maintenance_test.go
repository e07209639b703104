package masterapi

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/api/document"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// viewOfSchedule returns a view of a master that has n machines in one window.
func viewOfSchedule(t *testing.T, n int) *view.Viewer {
	t.Helper()
	s := registry.NewState()
	s.Machines = map[string]registry.Machine{}
	for i := range n {
		m := registry.Machine{Hostname: fmt.Sprintf("node-%0200d", i)}
		s.Machines[m.Key()] = m
	}
	v, err := view.New(t.Context(), auth.NewControl(nil), auth.Principal{}, master.New(master.Config{ID: "m"}, s, loop.Time{}).State())
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// The schedule grows with the cluster, and whatever is being written stays in memory while the client doesn't read.
func TestMaintenanceIsWrittenInPieces(t *testing.T) {
	t.Parallel()
	const machines = 10_000
	v := viewOfSchedule(t, machines)
	for _, c := range maintenanceCalls()[:2] {
		check := func(format any, w *largestWrite, err error) {
			if n := strings.Count(w.Body.String(), "node-"); err != nil || n != machines || w.size > 1<<20 {
				t.Errorf("%s as %s: got %d machines in pieces of up to %d bytes, and %v", c.path, format, n, w.size, err)
			}
		}
		w := &largestWrite{ResponseRecorder: httptest.NewRecorder()}
		doc := document.NewWriter(w)
		c.document(t.Context(), doc, v, nil)
		check("a document", w, doc.Close())
		for _, media := range []endpoint.Media{endpoint.JSON, endpoint.Protobuf} {
			w, r := &largestWrite{ResponseRecorder: httptest.NewRecorder()}, httptest.NewRequest(http.MethodPost, "/", nil)
			check(media, w, endpoint.Large(w, r, media, &operator.Response{}, c.list(t.Context(), v), v.Err))
		}
	}
}
