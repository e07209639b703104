package discovery

import (
	"context"
	"log/slog"
	"runtime"
	"strings"
	"testing"
	"unsafe"
	"weak"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
)

// An executor can report any number of different texts as its address. DNS would look up each one as a host name, and remember it.
func TestReportedAddressIsNeverAHostName(t *testing.T) {
	t.Parallel()
	j := &job.Job{Versions: []*job.Version{{Spec: job.Spec{Task: job.Task{Networks: []string{"web"}}}}}}
	for reported, want := range map[string]string{"10.0.0.1": "10.0.0.1", "fd00::1": "fd00::1", "": "agent", "1234567": "agent", "1.2.3.4.5": "agent"} {
		s := newService(j, []*job.Instance{{Phase: job.Running, Address: "agent", IP: reported}}, Outside)
		if len(s.Endpoints) != 1 || s.Endpoints[0].Address != want {
			t.Errorf("with the address %q, the endpoints are %+v, want one at %s", reported, s.Endpoints, want)
		}
	}
}

// A job's name comes from a request, and is a part of its URL. The cache must not keep that in memory.
func TestCacheKeepsNoURLs(t *testing.T) {
	t.Parallel()
	s, err := store.Open(store.Options{Dir: t.TempDir(), API: "http://localhost", Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	ctx, stop := context.WithCancel(t.Context())
	s.Lead(ctx, func(_ context.Context, commit store.Commit) {
		defer stop()
		err = commit("team", job.Change{Jobs: []*job.Job{{Name: "web", Versions: []*job.Version{{Number: 1}}}}})
	})
	d, url := &Directory{Store: s, Team: "team"}, "web?"+strings.Repeat("x", 16<<10)
	kept := weak.Make(unsafe.StringData(url))
	if _, findErr := d.find(url[:3], Outside); err != nil || findErr != nil {
		t.Fatal(err, findErr)
	}
	if runtime.GC(); kept.Value() != nil {
		t.Error("the URL is still in memory")
	}
	runtime.KeepAlive(d)
}
