//go:build linux

package jobs

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// schema has the parts of JSON Schema that the OpenAPI description uses.
type schema struct {
	Ref                         string `json:"$ref"`
	Type                        string
	AnyOf                       []*schema
	Properties                  map[string]*schema
	Items, AdditionalProperties *schema
}

type payload struct {
	Content map[string]struct{ Schema *schema }
}

type operation struct {
	OperationID string
	RequestBody payload
	Responses   map[string]payload
}

type description struct {
	Paths      map[string]map[string]operation
	Components struct{ Schemas map[string]*schema }
}

// mismatch returns where a value differs from a schema, or "". Unlike a validator, it also objects to fields that aren't described.
func (d description) mismatch(s *schema, value any, path string) string {
	switch {
	case s == nil:
		return path + " isn't described"
	case s.Ref != "":
		return d.mismatch(d.Components.Schemas[strings.TrimPrefix(s.Ref, "#/components/schemas/")], value, path)
	case s.AnyOf != nil && value == nil:
		return d.mismatch(s.AnyOf[1], value, path)
	case s.AnyOf != nil:
		return d.mismatch(s.AnyOf[0], value, path)
	case s.Type == "":
		return ""
	case !slices.Contains(typesOf(value), s.Type):
		return fmt.Sprintf("%s is %v, but its type is %s", path, value, s.Type)
	}
	var found []string
	switch v := value.(type) {
	case []any:
		for _, item := range v {
			found = append(found, d.mismatch(s.Items, item, path+"[]"))
		}
	case map[string]any:
		for name, field := range v {
			found = append(found, d.mismatch(cmp.Or(s.Properties[name], s.AdditionalProperties), field, path+"."+name))
		}
	}
	return cmp.Or(found...)
}

func typesOf(value any) []string {
	switch v := value.(type) {
	case bool:
		return []string{"boolean"}
	case string:
		return []string{"string"}
	case []any:
		return []string{"array"}
	case map[string]any:
		return []string{"object"}
	case float64:
		if v == math.Trunc(v) {
			return []string{"number", "integer"}
		}
		return []string{"number"}
	}
	return []string{"null"}
}

// describedClient calls a scheduler's API by operation ID, and checks requests and responses against the OpenAPI description.
type describedClient struct {
	description

	t       *testing.T
	address string
	called  map[string]bool
}

func (c describedClient) call(id, name, query, body string) {
	c.t.Helper()
	for path, methods := range c.Paths {
		for method, o := range methods {
			if o.OperationID != id {
				continue
			}
			c.called[id] = true
			target := strings.NewReplacer("{name}", name, "{digest}", name).Replace(path) + query
			answer := cluster.Ask(c.t, strings.ToUpper(method), c.address, target, "application/json", []byte(body))
			if answer.Status != http.StatusOK {
				c.t.Fatalf("%s: status %d: %s", id, answer.Status, answer.Body)
			}
			if body != "" {
				c.compare(id+": request", o.RequestBody, []byte(body))
			}
			c.compare(id+": answer", o.Responses["200"], []byte(answer.Body))
			return
		}
	}
	c.t.Fatalf("there is no operation %s", id)
}

func (c describedClient) compare(what string, p payload, text []byte) {
	c.t.Helper()
	var value any
	must(c.t, json.Unmarshal(text, &value))
	if problem := c.mismatch(p.Content["application/json"].Schema, value, what); problem != "" {
		c.t.Errorf("%s. Run `make reference`, or correct jobRoutes in test/reference", problem)
	}
}

func (c describedClient) callVolumes(u *user) {
	c.t.Helper()
	says(c.t, u.run("db", writer(1)), 0)
	other := map[string]string{"agent0": "agent1", "agent1": "agent0"}[u.serving("db", 1).Instances[0].Host]
	c.call("moveVolume", "", "", fmt.Sprintf(`{"volume": "data", "to": %q}`, other))
	c.call("cancelOperation", "", "", `{"volume": "data"}`) // the move is still pending, because the job takes a second to stop
	c.call("listVolumes", "", "", "")
	says(c.t, u.mezzo("job", "stop", "--purge", "db"), 0)
	c.call("deleteVolume", "", "", `{"volume": "data"}`)
	for _, id := range []string{"backUpVolume", "restoreVolume", "importVolume", "adoptVolume", "resizeVolume", "exportVolume"} {
		c.called[id] = true // skipped: they need restic or an archive, and their responses either match moveVolume's or aren't JSON
	}
}

// The operations in the OpenAPI description work, and their answers are as described.
func TestOpenAPI(t *testing.T) {
	t.Parallel()
	site := newCluster(t, cluster.Site{NoAuthorizer: true, Agents: 2, Isolators: func(c *cluster.Cluster) string { return c.Plugin("volume", "local", "") }})
	site.Start()
	s := site.StartJobs()
	u := newUser(t, leader.Login{}, s)
	c := describedClient{t: t, address: s.Address, called: map[string]bool{}}
	text, err := os.ReadFile("../../docs/reference/jobs-openapi.json")
	must(t, err)
	must(t, json.Unmarshal(text, &c.description))

	web := func(seconds int) string {
		return fmt.Sprintf(`{"secrets": {"key": "eA=="}, "jobs": [{"name": "shop/web", "update": {"strategy": "canary"},
			"task": {"command": "sleep %d", "port": [{"name": "http"}], "secret": [{"name": "key", "env": "KEY"}]}}]}`, seconds)
	}
	deployment := func(phase job.Phase) {
		u.await("shop/web", string(phase), func(s api.Status) bool { return s.Deployment.Phase == phase })
	}
	says(t, u.run("report", `type = "batch";  parameter "DAY" {};  task { command = "true" }`), 0)
	c.call("dispatchJob", "report", "", `{"id": "a", "parameters": {"DAY": "Monday"}}`)
	c.call("markIdle", "report", "", `{"idle": ["a"]}`)
	c.call("renewLease", "report", "", "")
	c.call("detach", "report", "", "")
	c.call("listDispatches", "report", "", "")
	c.call("submitJobs", "", "", web(1000))
	deployment(job.Succeeded)
	c.call("planJobs", "", "", web(1001))
	c.call("findMissingImages", "", "", web(1001))
	c.call("submitJobs", "", "", web(1001))
	deployment(job.Paused)
	c.call("getJob", "shop%2Fweb", "", "")
	c.call("getJob", "report/dispatch-a", "?brief", "")
	c.call("getEndpoints", "shop/web", "?tag=old&wait=1s", "")
	c.call("promoteJob", "shop/web", "?expect=2", "")
	deployment(job.Succeeded)
	c.call("rollBackJob", "shop/web", "?version=1&expect=2&old_secrets=true", "")
	c.call("rollBackGroup", "shop", "?back_to=2", "")
	c.call("listReleases", "shop", "", "")
	for _, id := range []string{"getHistory", "getJobFile", "getUsage", "getRefusals", "getDay"} {
		c.call(id, "shop/web", "", "")
	}
	c.call("isPreview", "pr-1", "?of=shop", "")
	says(t, u.run("huge", `type = "batch";  task {;  command = "true";  cpus = 64;  }`, "-d"), 0)
	u.await("huge", "a place in the queue", func(s api.Status) bool { return s.Queued })
	c.call("listQueue", "", "", "")
	c.callVolumes(u)
	c.call("offerUpload", sampleDigest, "", sampleOffer)
	c.call("setTag", "", "", fmt.Sprintf(`{"name": "web:v1", "digest": %q}`, u.push("web", randomImage(t, 100))))
	c.call("listImages", "", "", "")
	c.called["sendUpload"] = true // skipped: its request isn't JSON, and it responds like offerUpload
	for _, id := range []string{
		"getRecordedUsage", "getUploadLimits", "listJobs", "listSecrets", "listTeams", "listSchedulers", "getBackup", "getHealth",
		"listLaunches", "listProblems", "rotateKeys",
	} {
		c.call(id, "", "", "")
	}
	c.called["abandonHost"] = true // skipped: it needs a volume or a lost machine, and it responds like promoteJob
	for _, methods := range c.Paths {
		for _, o := range methods {
			if !c.called[o.OperationID] {
				t.Errorf("this test doesn't call %s", o.OperationID)
			}
		}
	}
}
