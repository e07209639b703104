package apiserver

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
)

// pieces remembers the largest write.
type pieces struct {
	http.ResponseWriter

	largest int
}

func (p *pieces) Write(b []byte) (int, error) {
	p.largest = max(p.largest, len(b))
	return p.ResponseWriter.Write(b)
}

// A job can have 32 MiB of versions and 10,000 instances. Their list would be in memory several times for each request.
func TestListsAreWrittenOneByOne(t *testing.T) {
	t.Parallel()
	const n = 100
	j, status := &job.Job{}, api.Status{Number: 7}
	for i := range n {
		j.Versions = append(j.Versions, &job.Version{Spec: job.Spec{Name: fmt.Sprint(i)}, Secrets: map[string][]byte{"key": {1}}})
		status.Instances = append(status.Instances, &job.Instance{Index: i})
	}
	get := func(value, into any) {
		recorder := httptest.NewRecorder()
		w := &pieces{ResponseWriter: recorder}
		_ = rest.Reply(w, value, nil)
		if err := json.Unmarshal(recorder.Body.Bytes(), into); err != nil || w.largest > 1000 {
			t.Fatalf("pieces of up to %d bytes; error %v", w.largest, err)
		}
	}
	var history []api.Revision
	if get(revisions(j), &history); len(history) != n || len(history[n-1].Changes) != 1 || history[0].Secrets != nil {
		t.Errorf("the history is %+v", history)
	}
	var got api.Status
	if get(inPieces(status), &got); len(got.Instances) != n || got.Number != 7 {
		t.Errorf("the status is %+v", got)
	}
}
