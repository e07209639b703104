package marathon

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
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

// A team can have 50,000 tasks. Their list would be in memory several times for each request.
func TestTasksAreWrittenOneByOne(t *testing.T) {
	t.Parallel()
	const n = 1000
	spec := job.Spec{Name: "a", Count: new(n), Meta: map[string]string{job.AppKey: "{}"}}
	all := job.Change{Jobs: []*job.Job{{Name: "a", Versions: []*job.Version{{Spec: spec}}}}}
	for i := range n {
		all.Instances = append(all.Instances, &job.Instance{ID: fmt.Sprint("a.", i), Job: "a", Phase: job.Running})
	}
	c := &call{id: "/", state: job.NewState().Apply(all), request: httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/v2/tasks", nil)}
	answer, err := c.listTasks()
	if err != nil {
		t.Fatal(err)
	}
	recorder := httptest.NewRecorder()
	w := &pieces{ResponseWriter: recorder}
	respond(w, http.StatusOK, answer)
	var got struct{ Tasks []task }
	if err := json.Unmarshal(recorder.Body.Bytes(), &got); err != nil || len(got.Tasks) != n || w.largest > 1000 {
		t.Errorf("%d tasks in pieces of up to %d bytes; error %v", len(got.Tasks), w.largest, err)
	}
}

// As text, each task is listed once for each of its ports.
func TestEndpointsAreWrittenOneByOne(t *testing.T) {
	t.Parallel()
	const n = 1000
	spec := job.Spec{Name: "a", Count: new(n), Task: job.Task{Ports: []job.Port{{}}}, Meta: map[string]string{job.AppKey: `{"portDefinitions":[{"port":80}]}`}}
	all := job.Change{Jobs: []*job.Job{{Name: "a", Versions: []*job.Version{{Spec: spec}}}}}
	for i := range n {
		all.Instances = append(all.Instances, &job.Instance{ID: fmt.Sprint("a.", i), Job: "a", Phase: job.Running, Host: "h", Ports: []job.BoundPort{{Number: 1}}})
	}
	c := &call{id: "/", state: job.NewState().Apply(all), request: httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/v2/tasks", nil)}
	c.request.Header.Set("Accept", "text/plain")
	answer, err := c.listTasks()
	if err != nil {
		t.Fatal(err)
	}
	recorder := httptest.NewRecorder()
	w := &pieces{ResponseWriter: recorder}
	respond(w, http.StatusOK, answer)
	if got := recorder.Body.String(); got != "a\t80\t"+strings.Repeat("h:1\t", n)+"\n" || w.largest > 1000 {
		t.Errorf("%.100q in pieces of up to %d bytes", got, w.largest)
	}
}

// An app can have 10,000 tasks, and four requests can list them at a time.
func TestTasksOfAnAppAreWrittenOneByOne(t *testing.T) {
	t.Parallel()
	const n = 1000
	spec := job.Spec{Name: "a", Count: new(n), Meta: map[string]string{job.AppKey: `{"readinessChecks":[{}]}`}}
	all := job.Change{Jobs: []*job.Job{{Name: "a", Versions: []*job.Version{{Spec: spec}}, Deployment: job.Deployment{Phase: job.Running}}}}
	for i := range n {
		all.Instances = append(all.Instances, &job.Instance{ID: fmt.Sprint("a.", i), Job: "a", Phase: job.Running})
	}
	write := func(method string, handle func(*call) (any, error), into any) {
		c := dryRun(job.NewState().Apply(all), method, "/a", "")
		c.query.Set("embed", "app.readiness")
		answer, err := handle(c)
		must(t, err)
		recorder := httptest.NewRecorder()
		w := &pieces{ResponseWriter: recorder}
		respond(w, http.StatusOK, answer)
		if err := json.Unmarshal(recorder.Body.Bytes(), into); err != nil || w.largest > 2000 {
			t.Errorf("%s: pieces of up to %d bytes; error %v", method, w.largest, err)
		}
	}
	var got struct {
		Tasks []task
		App   struct{ Tasks, ReadinessCheckResults []object }
	}
	write(http.MethodGet, withJob((*call).getApp), &got)
	write(http.MethodDelete, withJob((*call).killAppTasks), &got)
	if len(got.App.Tasks) != n || len(got.App.ReadinessCheckResults) != n || len(got.Tasks) != n {
		t.Errorf("%d tasks, %d results of checks, and %d killed tasks", len(got.App.Tasks), len(got.App.ReadinessCheckResults), len(got.Tasks))
	}
}
