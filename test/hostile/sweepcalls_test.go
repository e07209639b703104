//go:build linux

package hostile

import (
	"cmp"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// TestSweep finds calls in the protobuf descriptors, and endpoints in /help. These tables make them valid. If a new call doesn't wait, the test
// fails and shows the response. Then add a line here.
//
// Words with $ are replaced; see newTenant. A list element between < and > is repeated until the call has the wanted size.

const (
	sweptLabels    = `"labels":{"labels":[<{"key":"k%d"}>]}`
	sweptMachines  = `<{"hostname":"node-%d"}>`
	sweptWeights   = `[<{"role":"mallory/%d","weight":2}>]`
	sweptProvider  = `{"type":"org.apache.mesos.rp.local.storage","name":"n"}`
	sweptContainer = `{"value":"nested","parent":{"value":"$container"}}`
	// sweptMount needs a decision even if an executor asks for it.
	sweptMount = `{"type":"MESOS","volumes":[{"mode":"RO","container_path":"etc","host_path":"/etc"}]}`
	// sweptOperations has two kinds of operations, so an ACCEPT asks the authorizer twice.
	sweptOperations = `{"type":"RESERVE","reserve":{"resources":[<` + tinyReservation + `>]}},{"type":"LAUNCH","launch":{"task_infos":[` + rootTask + `]}}`
	// sweptQuery goes to all endpoints.
	sweptQuery = "?framework=$framework&frameworkId=$framework&task=e&slaveId=$agent&agent=$agent&path=$file&offset=0&view=tasks&level=1&duration=1secs" +
		"&kind=authorizer&name=opa&driver=local&size=1GB&n=$n"
)

// sweptFields has the values of fields, by name or by TYPE.name. Other fields are left out.
var sweptFields = map[string]string{
	"agent_id":             `{"value":"$agent"}`,
	"framework_id":         `{"value":"$framework"}`,
	"executor_id":          `{"value":"e"}`,
	"task_id":              `{"value":"e"}`,
	"operation_id":         `{"value":"o"}`,
	"resource_provider_id": `{"value":"p"}`,
	"container_id":         sweptContainer,
	"offer_ids":            `[{"value":"$offer"}]`,
	"inverse_offer_ids":    `[<{"value":"%d"}>]`,
	"uuid":                 `"AAAAAAAAAAAAAAAAAAAAAA=="`,
	"data":                 `"AAAA"`,
	"framework_info":       `{` + info + `,"id":{"value":"$framework"},"roles":["mallory"],` + sweptLabels + `}`,
	"tasks":                `[<{"task_id":{"value":"%d"}}>]`,
	"requests":             `[{"resources":[<` + tinyResource + `>]}]`,
	"status": `{"task_id":{"value":"e"},"state":"TASK_RUNNING","source":"SOURCE_EXECUTOR",` +
		`"uuid":"AAAAAAAAAAAAAAAAAAAAAA==",` + sweptLabels + `}`,
	"command":       `{"value":"true","environment":{"variables":[<{"name":"v%d","value":""}>]}}`,
	"path":          `"$file"`,
	"offset":        `0`,
	"level":         `1`,
	"duration":      `{"nanoseconds":1}`,
	"role":          `"mallory"`,
	"volume":        tinyVolume,
	"volumes":       `[<` + tinyVolume + `>]`,
	"addition":      `{"name":"disk","type":"SCALAR","scalar":{"value":1},"role":"mallory"}`,
	"subtract":      `{"value":0.5}`,
	"machines":      `[` + sweptMachines + `]`,
	"schedule":      window(sweptMachines),
	"weight_infos":  sweptWeights,
	"quota_configs": `[<{"role":"mallory/%d"}>]`,
	"quota_request": `{"role":"mallory","guarantee":[` + list(16, tinyResource) + `]}`,
	"info":          sweptProvider,
	"name":          `"n"`,
	"type":          `"t"`,

	"ACCEPT.operations":                 `[` + sweptOperations + `]`,
	"RECONCILE_OPERATIONS.operations":   `[<{"operation_id":{"value":"%d"}}>]`,
	"RESERVE_RESOURCES.resources":       `[<` + tinyReservation + `>]`,
	"UNRESERVE_RESOURCES.resources":     `[<` + tinyReservation + `>]`,
	"LAUNCH_CONTAINER.container":        sweptMount,
	"LAUNCH_NESTED_CONTAINER.container": sweptMount,
	"ATTACH_CONTAINER_INPUT.type":       `"CONTAINER_ID"`,
}

// sweptBodies has the bodies for endpoints that need one.
var sweptBodies = map[string]string{
	"POST /api/v1/events":            `{"type":"SUBSCRIBE"}`,
	"POST /api/v1/resource_provider": `{"type":"SUBSCRIBE","subscribe":{"resource_provider_info":{"type":"t","name":"n"}}}`,
	"POST /reserve":                  `resources=[<` + tinyReservation + `>]`,
	"POST /unreserve":                `resources=[<` + tinyReservation + `>]`,
	"POST /create-volumes":           `volumes=[<` + tinyVolume + `>]`,
	"POST /destroy-volumes":          `volumes=[<` + tinyVolume + `>]`,
	"POST /machine/down":             sweptFields["machines"],
	"POST /maintenance/cancel":       sweptFields["machines"],
	"POST /machine/up":               sweptFields["machines"],
	"POST /maintenance/add":          sweptFields["schedule"],
	"POST /maintenance/schedule":     `{}`, // removes all machines, so policies decide about each
	"POST /quota":                    sweptFields["quota_request"],
	"PUT /weights":                   sweptWeights,
}

// sweptTails has the rest of the path for endpoints that need one.
var sweptTails = map[string]string{"DELETE /quota": "/mallory", "GET /debug/pprof": "/heap"}

// neverWaiting matches the names of the subtests whose calls don't wait for the authorizer. They're sent anyway.
var neverWaiting = regexp.MustCompile(strings.Join([]string{
	"/executor/", "GET_(HEALTH|VERSION|LOGGING_LEVEL|MASTER|AGENT)/", "system-stats", // need no decision
	"GET_RESOURCE_PROVIDERS",               // there are none to decide about
	"token/(KILL|REMOVE|ATTACH|.*SESSION)", // an executor needs no decision for these
	"profiler",                             // refused without a decision
	"ui-input",                             // takes only WebSockets
	"proxy/.*resource_provider",            // not passed on
}, "|"))

// sweptCall is a call or an endpoint.
type sweptCall struct{ name, method, path, body string }

// callsOf returns a call of each type that a Call message has.
func callsOf(path string, message proto.Message) (all []sweptCall) {
	call := message.ProtoReflect().Descriptor()
	types := call.Fields().ByName("type").Enum().Values()
	for i := 1; i < types.Len(); i++ { // the first is UNKNOWN
		name := string(types.Get(i).Name())
		body := fmt.Sprintf(`{"type":%q,"framework_id":{"value":"$framework"},"executor_id":{"value":"e"}`, name)
		if f := call.Fields().ByTextName(strings.ToLower(name)); f != nil {
			body += fmt.Sprintf(`,%q:{%s}`, f.Name(), fieldsOf(name, f.Message().Fields()))
		}
		all = append(all, sweptCall{name, http.MethodPost, path + "?n=$n", body + "}"})
	}
	return all
}

func fieldsOf(call string, fields protoreflect.FieldDescriptors) string {
	var all []string
	for i := range fields.Len() {
		name := fields.Get(i).TextName()
		if value := cmp.Or(sweptFields[call+"."+name], sweptFields[name]); value != "" {
			all = append(all, fmt.Sprintf("%q:%s", name, value))
		}
	}
	return strings.Join(all, ",")
}

// endpointsOf returns a request for each method of a daemon's endpoints, except for those that are open to strangers or take calls.
func (s *sweep) endpointsOf(address string) (all []sweptCall) {
	for _, link := range regexp.MustCompile(`href="/help(/[^"]+)"`).FindAllStringSubmatch(s.read(address, "/help"), -1) {
		path, help := link[1], s.read(address, "/help"+link[1])
		if strings.Contains(help, "no authentication realm") ||
			slices.Contains([]string{"/api/v1", "/agents", cluster.SchedulerPath, cluster.ExecutorPath}, path) {
			continue
		}
		methods := regexp.MustCompile(`Methods: (.*)\.`).FindStringSubmatch(help)[1]
		for method := range strings.FieldsSeq(strings.NewReplacer("all", "GET", "HEAD", "").Replace(methods)) {
			key := method + " " + path
			all = append(all, sweptCall{method + strings.ReplaceAll(path, "/", "-"), method, path + sweptTails[key] + sweptQuery, sweptBodies[key]})
		}
	}
	if len(all) == 0 {
		s.t.Fatal("/help lists no endpoints")
	}
	return all
}

// grow repeats the list element in a body until the decoded call is just under size, or once if size is too small.
func grow(body string, size int) string {
	before, rest, ok := strings.Cut(body, "<")
	if ok {
		element, after, _ := strings.Cut(rest, ">")
		decoded := func(text string) int { return len(text) + 256*strings.Count(text, "{") } // as the daemons estimate it
		body = before + list(max(1, (size-decoded(body))/decoded(element+",0")), element) + after
	}
	return strings.ReplaceAll(body, "%d", "0")
}
