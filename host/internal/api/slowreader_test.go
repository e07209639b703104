package api_test

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/api"
	"github.com/mezzo-cluster/mezzo/host/internal/api/masterapi"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
)

// count reads records until n of them have contained the given text. It calls the each function after every 1,000 matches.
func count(t *testing.T, records *recordio.Reader, n int, text string, each func()) {
	t.Helper()
	for got := 0; got < n; {
		record, err := records.Next()
		if err != nil || bytes.Contains(record, []byte("TASK_ERROR")) {
			t.Fatalf("after %d of %d events with %s: %s %v", got, n, text, record, err)
		}
		if bytes.Contains(record, []byte(text)) {
			if got++; got%1000 == 0 {
				each()
			}
		}
	}
}

// fill adds an agent, and launches tasks on it. It returns the tasks' IDs as JSON entries for a RECONCILE call.
func (s *subscriber) fill(agent, tasks int) (ids []string) {
	a := s.c.addAgent(s.t, fmt.Sprintf("cpus:%d;mem:%d", tasks, 32*tasks), fmt.Sprint("127.0.0.1:", 6000+agent))
	offer := dig(s.wait("OFFERS"), "offers", "offers").([]any)[0]
	var infos []string
	for i := range tasks {
		id := fmt.Sprintf(`"task_id": {"value": "%d-%d.%s"}`, agent, i, masterID)
		ids = append(ids, "{"+id+"}")
		infos = append(infos, `{"name": "t", `+id+`, "agent_id": {"value": "`+a.id+`"}, "command": {"value": "run"}, "resources": [
			{"name": "cpus", "type": "SCALAR", "scalar": {"value": 1}}, {"name": "mem", "type": "SCALAR", "scalar": {"value": 32}}]}`)
	}
	s.accept(`{"type": "ACCEPT", "accept": {"offer_ids": [{"value": "` + dig(offer, "id", "value").(string) + `"}],
		"operations": [{"type": "LAUNCH", "launch": {"task_infos": [` + strings.Join(infos, ",") + `]}}]}}`)
	count(s.t, s.events, tasks, "TASK_RUNNING", func() {})
	return ids
}

// Clients get every event, even if they read nothing until the master has accepted their calls. A reconciliation uses
// little memory while it waits for such a client.
func TestSlowReadersOfALargeFramework(t *testing.T) {
	t.Parallel()
	const agents, each = 35, 2000
	gate := admit.New(admit.Defaults())
	c := newCluster(t, options{memory: 1 << 30, change: func(m *api.MasterConfig) { m.Gate, m.Feed = gate, &masterapi.Feed{} }})
	s := c.subscribe(t, `{"user": "root", "name": "large"}`)
	var ids []string
	for agent := range agents {
		ids = append(ids, s.fill(agent, each)...)
	}
	for name, tasks := range map[string]string{"implicit": "", "explicit": strings.Join(ids, ",")} {
		s.accept(`{"type": "RECONCILE", "reconcile": {"tasks": [` + tasks + `]}}`)
		s.accept(`{"type": "REVIVE"}`)
		count(t, s.events, len(ids), "Latest task state", func() {
			if held := gate.Stats().Bytes; held > 12<<20 {
				t.Fatalf("an %s reconciliation holds %d MiB", name, held>>20)
			}
		})
	}

	resp, err := http.Post(c.server.URL+"/api/v1", "application/json", strings.NewReader(`{"type": "SUBSCRIBE"}`)) //nolint:noctx // test code
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	s.accept(`{"type": "TEARDOWN"}`)
	events := recordio.NewReader(resp.Body, 1<<30)
	if snapshot, err := events.Next(); err != nil || bytes.Count(snapshot, []byte(`"name":"t"`)) != len(ids) {
		t.Fatalf("the snapshot has %d bytes, and not all tasks: %v", len(snapshot), err)
	}
	count(t, events, len(ids), "TASK_KILLED", func() {})
}
