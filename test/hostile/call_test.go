//go:build linux

package hostile

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// call is a hostile request.
type call struct {
	name string
	// status is that of the response. limit is how a refusal names the limit, if the call is past one.
	status int
	limit  string
	path   string // empty for the scheduler API
	// body is JSON if it begins with a brace. Otherwise it's protobuf, or a form if path is set. An empty body makes it a
	// GET. In path and body, $framework, $agent and $offer are replaced by mallory's, and $victim by the bystander's
	// framework.
	body string
}

// calls returns the requests that mallory, a tenant, sends one after another while the bystander subscribes. Add yours.
func calls() []call {
	return []call{
		{name: "1,000 tasks on 1,000 unknown offers", status: 202, body: accept(list(1000, `{"value":"x%d"}`), list(1000, tinyTask))},
		{name: "40,000 unknown offers", status: 202, body: accept(list(40_000, `{"value":"x%d"}`), list(1, tinyTask))},
		{name: "400,000 unknown offers declined", status: 413, limit: "67108864 bytes", body: ofFramework(`"DECLINE","decline":{"offer_ids":[` + list(400_000, `{"value":"x%d"}`) + `]}`)},
		{name: "110,000 denied tasks", status: 413, limit: "67108864 bytes", body: accept(`{"value":"$offer"}`, list(110_000, rootTask))},
		// These are small enough to be let in.
		{name: "10,000 denied tasks", status: 202, body: accept(`{"value":"$offer"}`, list(10_000, rootTask))},
		{name: "10,000 invalid tasks", status: 202, body: accept(`{"value":"$offer"}`, list(10_000, tinyTask))},
		{name: "RECONCILE of 80,000 unknown tasks", status: 202, body: ofFramework(`"RECONCILE","reconcile":{"tasks":[` + list(80_000, `{"task_id":{"value":"x%d"}}`) + `]}`)},
		{name: "50,000 roles, all suppressed", status: 400, limit: "the limit is 32768", body: subscribe(`"roles":[`+list(50_000, `"mallory/%d"`)+`]`, `"suppressed_roles":[`+list(50_000, `"mallory/%d"`)+`]`)},
		{name: "long suppressed roles", status: 400, limit: "the limit is 524288", body: subscribe(`"roles":["mallory"]`, `"suppressed_roles":[`+list(1000, `"%d`+strings.Repeat("x", 15_000)+`"`)+`]`)},
		{name: "1,000 roles", status: 200, body: subscribe(`"failover_timeout":3e7,"roles":[`+list(1000, `"mallory/%d"`)+`]`, `"suppressed_roles":[]`)},
		{name: "roles with 60,000 levels", status: 400, limit: "the limit is 32768", body: subscribe(`"failover_timeout":3e7,"roles":["mallory`+strings.Repeat("/a", 60_000)+`"]`, `"suppressed_roles":[]`)},
		{name: "UPDATE_FRAMEWORK with 1,000 roles", status: 200, body: update(`"roles":[` + list(1000, `"mallory/%d`+strings.Repeat("x", 15)+`"`) + `]`)},
		{name: "constraints for a long role", status: 400, limit: "the limit is 131072", body: subscribe(`"roles":["mallory"]`, strings.ReplaceAll(constraints(1), `"mallory"`, `"`+megabytes(15)+`"`))},
		{name: "regular expressions in constraints", status: 200, body: subscribe(`"roles":["mallory"]`, constraints(5000))},
		{name: "regular expressions with alternatives that begin alike", status: 200, body: subscribe(`"roles":["mallory"]`,
			strings.ReplaceAll(constraints(32), `(\\pL){1000}`, strings.Repeat(strings.Repeat(".", 30)+"|", 33)))},
		{name: "regular expressions from a tenant without the role", status: 200, body: subscribe(`"roles":["shop"]`, strings.ReplaceAll(constraints(5000), "mallory", "shop"))},
		{name: "Unicode classes in nested groups", status: 200, body: subscribe(`"roles":["mallory"]`,
			strings.ReplaceAll(constraints(21), `(\\pL){1000}`, strings.Repeat("(?:", 100)+`[\\p{Ll}\\p{Cn}]`+strings.Repeat(`|\\w|\\s)`, 100)+"|(?s:.)"))},
		{name: "empty messages in JSON", status: 413, limit: "67108864 bytes", body: ofFramework(`"DECLINE","decline":{"offer_ids":[` + list(700_000, `{}`) + `]}`)},
		{name: "empty messages in protobuf", status: 413, limit: "67108864 bytes", body: field(5, strings.Repeat("\x0a\x00", 1_000_000))},
		{name: "16 MiB of empty messages in protobuf", status: 400, limit: "More than 1048576 messages", body: field(5, strings.Repeat("\x0a\x00", 8_000_000))},
		{name: "SUBSCRIBE with large labels", status: 400, limit: "the limit is 32768", body: subscribe(`"roles":["mallory"],"failover_timeout":3e7,"labels":{"labels":[{"key":"k","value":"`+megabytes(14)+`"}]}`, `"suppressed_roles":[]`)},
		{name: "UPDATE_FRAMEWORK with large labels", status: 400, limit: "the limit is 32768", body: update(`"roles":["mallory"],"labels":{"labels":[{"key":"k","value":"` + megabytes(15) + `"}]}`)},
		{name: "MESSAGE of 15 MiB", status: 400, limit: "the limit is 4194304", body: ofFramework(`"MESSAGE","message":{"agent_id":{"value":"$agent"},"executor_id":{"value":"any"},"data":"` + megabytes(15) + `"}`)},
		{name: "TEARDOWN of another tenant's framework", status: 400, body: `{"framework_id":{"value":"$victim"},"type":"TEARDOWN"}`},
		{name: "KILL of another tenant's task", status: 400, body: `{"framework_id":{"value":"$victim"},"type":"KILL","kill":{"task_id":{"value":"bystanders-task"}}}`},
		{name: "TEARDOWN as an operator", status: 400, path: "/teardown", body: "frameworkId=$victim"},
		{name: "16 MiB to the operator API", status: 413, limit: "67108864 bytes", path: "/api/v1", body: `{"type":"GET_STATE","get_metrics":{"timeout":{"nanoseconds":1}},"x":[` + list(5_000_000, `{}`) + `]}`},
		{name: "quotas for 4,000 roles", status: 403, path: "/api/v1", body: `{"type":"UPDATE_QUOTA","update_quota":{"quota_configs":[` + list(4000, `{"role":"mallory/%d","limits":{"cpus":{"value":1}}}`) + `]}}`},
		{name: "a quota for 50,000 resources", status: 400, limit: "more than 16 kinds", path: "/api/v1", body: `{"type":"UPDATE_QUOTA","update_quota":{"quota_configs":[{"role":"shop","limits":{` + list(50_000, `"r%d":{"value":0}`) + `}}]}}`},
		{name: "an old quota of empty messages", status: 400, path: "/quota", body: `{"role":"shop","guarantee":[` + list(170_000, `{}`) + `]}`},
		{name: "weights for 100,000 roles", status: 400, limit: "limit of 4000", path: "/api/v1", body: `{"type":"UPDATE_WEIGHTS","update_weights":{"weight_infos":[` + list(100_000, `{"role":"mallory/%d","weight":9}`) + `]}}`},
		{name: "RESERVE of 50,000 resources", status: 202, body: operate(`{"type":"RESERVE","reserve":{"resources":[` + list(50_000, tinyReservation) + `]}}`)},
		{name: "10,000 times CREATE", status: 202, body: operate(list(10_000, `{"type":"CREATE","create":{"volumes":[`+tinyVolume+`]}}`))},
		{name: "100,000 empty operations", status: 400, limit: "the limit is 10000", body: operate(list(100_000, `{"type":"UNRESERVE","id":{"value":"o%d"}}`))},
		{name: "DESTROY_VOLUMES of 20,000 volumes", status: 400, limit: "too many resources", path: "/api/v1", body: `{"type":"DESTROY_VOLUMES","destroy_volumes":{"agent_id":{"value":"$agent"},"volumes":[` + list(20_000, tinyVolume) + `]}}`},
		{name: "SHRINK_VOLUME with a long ID", status: 400, limit: "the limit is 131072", body: operate(`{"type":"SHRINK_VOLUME","shrink_volume":{"subtract":{"value":1},"volume":` + strings.ReplaceAll(tinyVolume, "%d", megabytes(15)) + `}}`)},
		{name: "a provider with a long name", status: 400, limit: "the limit is 131072", path: "/agents/$agent/api/v1", body: `{"type":"REMOVE_RESOURCE_PROVIDER_CONFIG","remove_resource_provider_config":{"type":"t","name":"` + megabytes(3) + `"}}`},
		{name: "a task with 50,000 resources", status: 400, limit: "more than 10000 parts", body: accept(`{"value":"$offer"}`, `{"name":"","task_id":{"value":"t"},"agent_id":{"value":"$agent"},"command":{"value":""},"resources":[`+list(50_000, tinyResource)+`]}`)},
		{name: "RECONCILE of 150,000 unknown tasks", status: 413, limit: "67108864 bytes", body: ofFramework(`"RECONCILE","reconcile":{"tasks":[` + list(150_000, `{"task_id":{"value":"x%d"}}`) + `]}`)},
	}
}

const (
	info            = `"user":"nobody","name":"mallory","principal":"mallory","checkpoint":true,"capabilities":[{"type":"MULTI_ROLE"}]`
	tinyTask        = `{"name":"","task_id":{"value":"t%d"},"agent_id":{"value":"a"},"command":{"value":""}}`
	tinyResource    = `{"name":"r%d","type":"SCALAR","scalar":{"value":1}}`
	tinyVolume      = `{"name":"disk","type":"SCALAR","scalar":{"value":1},"role":"mallory","disk":{"persistence":{"id":"v%d","principal":"mallory"},"volume":{"mode":"RW","container_path":"d"}}}`
	tinyReservation = `{"name":"r%d","type":"SCALAR","scalar":{"value":1},"role":"mallory","reservation":{}}`
	rootTask        = `{"name":"","task_id":{"value":"t%d"},"agent_id":{"value":"a"},"command":{"value":"","user":"root"}}`
)

// ofFramework returns a call of mallory's framework. rest begins with the value of "type".
func ofFramework(rest string) string {
	return `{"framework_id":{"value":"$framework"},"type":` + rest + `}`
}

// operate accepts mallory's offer.
func operate(operations string) string {
	return ofFramework(`"ACCEPT","accept":{"offer_ids":[{"value":"$offer"}],"operations":[` + operations + `]}`)
}

func accept(offers, tasks string) string {
	return ofFramework(`"ACCEPT","accept":{"offer_ids":[` + offers + `],"operations":[{"type":"LAUNCH","launch":{"task_infos":[` + tasks + `]}}]}`)
}

func update(framework string) string {
	return ofFramework(`"UPDATE_FRAMEWORK","update_framework":{"framework_info":{` + info + `,"id":{"value":"$framework"},` + framework + `}}`)
}

func subscribe(framework, rest string) string {
	return `{"type":"SUBSCRIBE","subscribe":{"framework_info":{` + info + `,` + framework + `},` + rest + `}}`
}

// constraints returns n regular expressions that are short but expensive to compile.
func constraints(n int) string {
	return `"offer_constraints":{"role_constraints":{"mallory":{"groups":[{"attribute_constraints":[` +
		list(n, `{"selector":{"attribute_name":"a"},"predicate":{"text_matches":{"regex":"(\\pL){1000}"}}}`) + `]}]}}}`
}

// list returns an element n times, as in a JSON list. %d is replaced by the index.
func list(n int, element string) string {
	var out strings.Builder
	for i := range n {
		if i > 0 {
			out.WriteByte(',')
		}
		out.WriteString(strings.ReplaceAll(element, "%d", fmt.Sprint(i)))
	}
	return out.String()
}

func megabytes(n int) string { return strings.Repeat("x", n<<20) }

// field returns a length-delimited protobuf field.
func field(number int, content string) string {
	out := []byte{byte(number<<3 | 2)}
	n := len(content)
	for ; n >= 0x80; n >>= 7 {
		out = append(out, byte(n)|0x80)
	}
	return string(append(out, byte(n))) + content
}

// maxRefusal is how long it may take to send a call of 16 MiB and get its refusal.
const maxRefusal = 3 * time.Second

func TestCalls(t *testing.T) {
	c := start(t, cluster.Site{Authorizer: patient, Allocator: `config { allocation_interval = "10ms" }`})
	b := newBystander(t, c)
	for _, one := range calls() {
		t.Run(one.name, func(t *testing.T) {
			b.t = t
			f := cluster.Subscribe(t, c, as(mallory))
			o := f.Offer(nil)
			fill := strings.NewReplacer("$framework", f.ID.GetValue(), "$agent", o.GetAgentId().GetValue(), "$offer", o.GetId().GetValue(),
				"$victim", b.framework.ID.GetValue())
			path, body := fill.Replace(one.path), fill.Replace(one.body)
			b.endures(func() {
				began := time.Now()
				got := post(f, path, body)
				if !strings.HasPrefix(got, fmt.Sprint(one.status)) || !strings.Contains(got, one.limit) {
					t.Errorf("got %s; want %d %s", got, one.status, one.limit)
				}
				if took := time.Since(began); one.limit != "" && took > maxRefusal {
					t.Errorf("the refusal took %v; the limit is %v", took, maxRefusal)
				}
			})
			f.Disconnect()
			b.getsOffers()
		})
	}
}

// keepingAlive is a client that reuses its connections.
var keepingAlive = &http.Client{Transport: &http.Transport{}}

// post sends a body as mallory and returns the beginning of the answer.
func post(f *cluster.Framework, path, body string) string {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	method := http.MethodPost
	if body == "" {
		method = http.MethodGet
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://"+f.Address+cmp.Or(path, cluster.SchedulerPath), strings.NewReader(body))
	if err != nil {
		return err.Error()
	}
	media := cluster.Protobuf.Media
	if strings.HasPrefix(body, "{") {
		media = cluster.JSON.Media
	} else if path != "" {
		media = "application/x-www-form-urlencoded"
	}
	req.Header.Set("Content-Type", media)
	if !strings.Contains(body[:min(100, len(body))], "SUBSCRIBE") {
		req.Header.Set("Mesos-Stream-Id", f.Stream)
	}
	req.SetBasicAuth(f.Login.Principal, f.Login.Secret)
	resp, err := keepingAlive.Do(req)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	text := make([]byte, 300)
	n, _ := io.ReadAtLeast(resp.Body, text, 1)
	return fmt.Sprintf("%d %s", resp.StatusCode, text[:n])
}
