//go:build linux

package e2e

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/mesosjson"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// exits runs a command once, and checks its exit status and output.
func exits(c *cluster.Cluster, status int, command string, texts ...string) {
	c.T.Helper()
	r := c.Mezzo(strings.Fields(command)...)
	for _, text := range append(texts, "") {
		if r.Status != status || !strings.Contains(strings.Join(strings.Fields(r.Stdout+r.Stderr), " "), text) {
			c.T.Fatalf("mezzo %s: want status %d and %q, got %s", command, status, text, r)
		}
	}
}

func TestMigrateState(t *testing.T) {
	t.Parallel()
	from, to := cluster.Start(t, cluster.Site{NoIsolator: true}), cluster.Start(t, cluster.Site{NoIsolator: true})
	for _, command := range []string{
		"quota set eng --guarantee cpus:5000.5 --limit cpus:6000;gpus:0 --force", "quota set eng/web --guarantee cpus:1 --force",
		"weights set eng 2.5", "weights set batch 3",
		"maintenance schedule a.example 10.0.0.7 --start 2040-01-05T22:00:00Z --for 1h", "maintenance down a.example",
	} {
		exits(from, 0, command)
	}
	for _, command := range []string{"quota set own --limit cpus:1", "weights set batch 4", "maintenance schedule own.example"} {
		exits(to, 0, command)
	}
	migrate := "migrate state --from " + from.Address
	copied := []string{
		"quota eng copied guarantee cpus:5000.5 limit cpus:6000;gpus:0", "quota eng/web copied", "weight eng copied 2.5", "weight batch kept 3", "batch stays 4",
		"maintenance 10.0.0.7 copied 2040-01-05T22:00:00Z for 1h0m0s", "a.example is down in Mesos",
	}
	exits(to, 0, migrate+" --dry-run", copied...)
	exits(to, 0, migrate, copied...)
	exits(to, 0, migrate, "eng unchanged guarantee", "eng/web unchanged", "eng unchanged 2.5", "10.0.0.7 unchanged", "batch kept")
	exits(to, 0, migrate+" --overwrite", "weight batch replaced 3")
	exits(to, 0, migrate, "weight batch unchanged 3")
	exits(to, 0, "quota", "own cpus", "eng/web cpus")
	exits(to, 0, "maintenance", "own.example scheduled", "a.example scheduled")
}

// mesosMaster starts a fake Mesos master that answers operator calls with the given JSON responses. It serves only the principal "ops".
func mesosMaster(t *testing.T, responses map[string]string) string {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if name, secret, ok := r.BasicAuth(); name != "ops" || secret != "old" {
			if ok {
				t.Errorf("Mesos got the credentials of %s", name)
			}
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		call, answer := &master.Call{}, &master.Response{}
		body, _ := io.ReadAll(r.Body)
		if err := proto.Unmarshal(body, call); err != nil || !strings.HasPrefix(call.GetType().String(), "GET_") {
			t.Errorf("Mesos got %v, %v", call, err)
		}
		if text, ok := responses[call.GetType().String()]; ok {
			if err := mesosjson.Unmarshal([]byte(`{"type": "`+call.GetType().String()+`"`+text+"}"), answer); err != nil {
				t.Error(err)
			}
		}
		body, _ = proto.Marshal(answer)
		_, _ = w.Write(body)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

func TestMigrateStateOfMesos(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{NoIsolator: true, Operator: cluster.Login{Principal: "operator", Secret: "new"}})
	login := " --from-principal ops --from-secret-file " + cluster.Write(t, t.TempDir(), "secret", "old\n")
	withQuota := func(status string) string {
		return "migrate state --from " + mesosMaster(t, map[string]string{
			"GET_QUOTA": `, "get_quota": {"status": {` + status + `}}`, "GET_WEIGHTS": "", "GET_MAINTENANCE_STATUS": "",
			"GET_MAINTENANCE_SCHEDULE": `, "get_maintenance_schedule": {"schedule": {"windows": [{"machine_ids": [{"hostname": "Db1", "ip": "10.0.0.1"}],
				"unavailability": {"start": {"nanoseconds": 2208988800123456789}}}]}}`,
		})
	}
	const infos = `"infos": [{"role": "*"}, {"role": "old", "principal": "ops", "guarantee": [{"name": "cpus", "type": "SCALAR", "role": "*", "scalar": {"value": 2}}]}]`
	exits(c, 2, "migrate state", "pass --from HOST:PORT")
	exits(c, 1, withQuota(infos), "requires authentication", "--from-principal")
	exits(c, 1, "migrate state --from "+mesosMaster(t, nil)+login, "isn't from a master's operator API")
	exits(c, 1, withQuota(`"configs": [{"role": "good", "limits": {"cpus": {"value": 1}}}, {"role": "bad", "limits": {"cpus": {"value": -1}}}]`)+login, "copy the quotas")
	exits(c, 0, "quota", "No role has a quota")
	exits(c, 0, withQuota(infos)+login, "quota old copied guarantee cpus:2 limit cpus:2", "db1 10.0.0.1 copied 2040-01-01T00:00:00Z")
	const configs = `, "configs": [{"role": "*"}, {"role": "old", "guarantees": {"cpus": {"value": 2}}, "limits": {"cpus": {"value": 8}}}]`
	exits(c, 0, withQuota(infos+configs)+login, "old kept guarantee cpus:2 limit cpus:8", "stays guarantee cpus:2 limit cpus:2", "db1 10.0.0.1 unchanged")
}
