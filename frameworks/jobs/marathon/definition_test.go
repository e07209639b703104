package marathon

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func must(t *testing.T, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}

// has checks that a value's JSON contains each line of want.
func has(t *testing.T, what string, value any, want string) {
	t.Helper()
	got, err := json.Marshal(value)
	must(t, err)
	for line := range strings.Lines(want) {
		if !strings.Contains(string(got), strings.TrimSpace(line)) {
			t.Errorf("%s: %s lacks %s", what, got, strings.TrimSpace(line))
		}
	}
}

// translated returns the definition and the job of the app /shop/web.
func translated(text string, base *definition) (*definition, job.Spec, error) {
	var fields object
	ch := newChange()
	if err := decode(strings.NewReader(text), &fields); err != nil {
		return nil, job.Spec{}, err
	}
	if err := ch.add("/shop/web", fields, base); err != nil {
		return nil, job.Spec{}, err
	}
	d := ch.apps["/shop/web"]
	s, err := d.spec("eng")
	if err == nil {
		err = s.Normalize()
	}
	return d, s, err
}

// apps has definitions, and parts of their jobs.
var apps = [][2]string{
	{`{"cmd": "x"}`, `"name":"shop/web","type":"service","count":1
		"cpus":1,"mem":128
		"port":[{"name":"default","protocol":"tcp"}]
		"max_surge":1,"healthy_for":"0s"
		"auto_rollback":false`},
	// As Marathon 1.4 returns an app.
	{`{"cmd": null, "args": ["-v"], "user": null, "executor": "", "storeUrls": [], "ipAddress": null, "residency": null, "secrets": {},
		"uris": ["http://a/b.tgz"], "ports": [10001], "portDefinitions": [{"port": 10001, "protocol": "tcp", "labels": {}}],
		"container": {"type": "DOCKER", "volumes": [], "docker": {"image": "nginx", "network": "BRIDGE", "parameters": [{"key": "shm-size", "value": "1g"}],
			"portMappings": [{"containerPort": 80, "hostPort": 0, "servicePort": 10001, "protocol": "udp,tcp", "labels": {}}]}},
		"healthChecks": [{"path": "/up", "protocol": "HTTP", "portIndex": 0, "ignoreHttp1xx": false}],
		"version": "2017-01-01T00:00:00.000Z", "versionInfo": {}, "tasksRunning": 1, "deployments": []}`, `"args":["-v"]
		"image":"nginx","docker_parameters":["shm-size=1g"],"networks":["bridge"]
		"port":[{"name":"port0","to":80,"protocol":"tcp,udp"}]
		"PORT_80":"PORT0"
		"fetch":[{"uri":"http://a/b.tgz","extract":true}]
		"health":[{"port":"port0","path":"/up","interval":"60.0s","timeout":"20.0s","grace":"300.0s","failures":3,"at_address":true}]`},
	{`{"cmd": "x", "role": "eng", "networks": [{"mode": "container", "name": "lan"}], "container": {"portMappings": [{"containerPort": 80, "hostPort": 31000}]},
		"healthChecks": [{"protocol": "MESOS_HTTPS", "port": 80}, {"protocol": "COMMAND", "command": {"value": "true"}}]}`, `"networks":["lan"]
		"static":31000,"to":80
		"health":[{"command":"true"
		"path":"/","interval":"60.0s","timeout":"20.0s","https":true`},
	{`{"cmd": "x", "ports": [8080, 0], "requirePorts": true}`, `{"name":"port0","static":8080,"protocol":"tcp"},{"name":"port1","protocol":"tcp"}`},
	{`{"cmd": "x", "cpus": 0.25, "labels": {"a.b": "c"}, "env": {"A": "1", "B": {"secret": "s"}}, "secrets": {"s": {"source": "key"}},
		"container": {"docker": {"image": "i", "pullConfig": {"secret": "s"}}, "volumes": [{"containerPath": "f", "secret": "s"}]}}`, `"A":"1"
		"MARATHON_APP_LABEL_A_B":"c","MARATHON_APP_RESOURCE_CPUS":"0.25"
		"secret":[{"name":"key","env":"B"},{"name":"key","pull":true},{"name":"key","file":"f"}]`},
	{`{"cmd": "x", "container": {"volumes": [{"containerPath": "a", "hostPath": "/a", "mode": "RO"},
		{"containerPath": "b", "external": {"name": "v", "provider": "dvdi", "size": 5, "options": {"dvdi/driver": "d", "dvdi/iops": "9"}}}]}}`,
		`[{"path":"a","host_path":"/a","read_only":true},{"path":"b","name":"v","driver":"d","options":{"iops":"9","size":"5"}}]`},
	{`{"cmd": "x", "constraints": [["@hostname", "UNIQUE"], ["a", "CLUSTER"], ["b", "CLUSTER", "1"], ["c", "GROUP_BY"], ["d", "MAX_PER", "2"], ["e", "UNLIKE", "x+"]]}`,
		`[{"attribute":"hostname","max_per":1},{"attribute":"a","same":true},{"attribute":"b","is":"1"},{"attribute":"c","group_by":1},
		{"attribute":"d","max_per":2},{"attribute":"e","unlike":"x+"}]`},
	{`{"cmd": "x", "instances": 10, "upgradeStrategy": {"minimumHealthCapacity": 0.9, "maximumOverCapacity": 0.29}}`, `"max_surge":2,"max_unavailable":1`},
	{`{"cmd": "x", "upgradeStrategy": {"minimumHealthCapacity": 0, "maximumOverCapacity": 0}}`, `"max_surge":0,"max_unavailable":1`},
	{`{"cmd": "x", "upgradeStrategy": {"minimumHealthCapacity": 1, "maximumOverCapacity": 0}}`, `"max_surge":1,"healthy_for"`},
	{`{"cmd": "x", "taskKillGracePeriodSeconds": 30, "unreachableStrategy": {"inactiveAfterSeconds": 90, "expungeAfterSeconds": 600}}`, `"kill_timeout":"30.0s"
		"unreachable":"90.0s"`},

	// Marathon's normalization.
	{`{"ports": [0, 0, 0], "container": {"docker": {"image": "i", "network": "bridge", "portMappings": [{"containerPort": 80, "protocol": "TCP"}]}}}`,
		`"port":[{"name":"port0","to":80,"protocol":"tcp"},{"name":"port1","protocol":"tcp"},{"name":"port2","protocol":"tcp"}]`},
	{`{"container": {"type": "docker", "docker": {"image": "i", "network": "BRIDGE"}}, "healthChecks": [{"protocol": "tcp"}]}`,
		`"port":[{"name":"default","protocol":"tcp"}],"health":[{"port":"default"`},
	{`{"cmd": "x", "networks": [{"mode": "Container/Bridge", "labels": {}}], "container": {"portMappings": []}}`, `"networks":["bridge"],"kill_timeout"`},
	{`{"container": {"docker": {"image": "i", "portMappings": [{"containerPort": 80}]}}}`, `"port":[{"name":"default","protocol":"tcp"}]`},
	{`{"cmd": "x", "networks": [{"mode": "container/bridge"}], "container": {"portMappings": [
		{"containerPort": 53, "hostPort": 1053}, {"containerPort": 54, "hostPort": 1053, "protocol": "udp"}]}}`, `"static":1053,"to":54,"protocol":"udp"`},
	{`{"cmd": "x", "ports": [0` + strings.Repeat(",0", 299) + `]}`, `"name":"port299"`},
	{`{"cmd": "x", "ipAddress": {"networkName": "lan", "labels": {"a": "b"}, "discovery": {"ports": [{"number": 80, "name": "web"}]}}, "healthChecks": [{}]}`,
		`"PORT":"80","PORT0":"80","PORT_80":"80","PORT_WEB":"80"
		"networks":["lan"],"network_labels":{"lan":{"a":"b"}},"health"
		"number":80,"at_address":true`},
	{`{"ipAddress": {"networkName": "lan"}, "container": {"docker": {"image": "i", "network": "USER", "portMappings": [{}, {"containerPort": 80, "hostPort": 0}]}}}`,
		`"PORT0":"20000"
		"PORT1":"PORT_PORT1","PORT_80":"PORT_PORT1"
		"port":[{"name":"port1","to":80,"protocol":"tcp"}]`},
	{`{"cmd": "x", "networks": [{"name": "a"}, {"name": "b"}], "container": {"portMappings": [{"hostPort": 0, "networkNames": ["b"]}]}}`, `"networks":["b","a"]`},

	// The first health check is the one that the agent runs.
	{`{"cmd": "x", "healthChecks": [{}, {"protocol": "TCP", "port": 6192}]}`, `"number":6192,"at_address":true},{"port":"default"`},
	{`{"cmd": "x", "healthChecks": [{}, {"protocol": "MESOS_TCP"}]}`, `"failures":3},{"port":"default","path":"/"`},
	{`{"cmd": "x", "healthChecks": [{"protocol": "MESOS_TCP", "ipProtocol": "ipv6"}]}`, `"ipv6":true`},
	{`{"cmd": "x", "readinessChecks": [{"portName": "default", "protocol": "https"}]}`, `"https":true,"statuses":[200],"at_address":true`},
	{`{"cmd": "x", "check": {"exec": {"command": {"argv": ["test", "a b"]}}}}`, `"watch":{"command":"'test' 'a b'"`},
	{`{"cmd": "x", "tty": true, "container": {"linuxInfo": {"seccomp": {"unconfined": true}, "ipcInfo": {"mode": "private", "shmSize": 16}}}}`,
		`"seccomp":"unconfined","tty":true,"shm_size":16`},
	{`{"cmd": "x", "resourceLimits": {"cpus": "unlimited", "mem": 256}}`, `"limits":{"cpus":0,"mem":256}`},
}

func TestAppsBecomeJobs(t *testing.T) {
	t.Parallel()
	for _, app := range apps {
		_, s, err := translated(app[0], nil)
		must(t, err)
		s.Meta = nil
		has(t, app[0], s, app[1])
	}
}

// No definition makes the translation panic. What GET returns can be sent back, and is the same app.
func FuzzDefinition(f *testing.F) {
	for _, app := range apps {
		f.Add(app[0])
	}
	f.Fuzz(func(t *testing.T, text string) {
		d, s, err := translated(text, nil)
		if err != nil {
			return
		}
		again, _, err := translated(definitionOf(&job.Version{Spec: s}).encode(), nil)
		if must(t, err); again.encode() != d.encode() {
			t.Errorf("%s became %s", d.encode(), again.encode())
		}
	})
}

func TestPartialUpdates(t *testing.T) {
	t.Parallel()
	base, _, err := translated(`{"cmd": "x", "mem": 64, "env": {"A": "1"}, "fetch": [{"uri": "old"}], "portDefinitions": [{"port": 1, "name": "old"}]}`, nil)
	must(t, err)
	for update, want := range map[string]string{
		`{"instances": 3, "mem": null}`: `"cmd":"x","env":{"A":"1"}` + "\n" + `"instances":3,"cpus":1,"mem":64`,
		`{"env": {"B": "2"}}`:           `"env":{"B":"2"}`,
		`{"args": ["y"]}`:               `"id":"/shop/web","args":["y"]`,
		`{"uris": ["new"]}`:             `"fetch":[{"uri":"new","extract":true,"executable":false,"cache":false}]`,
		`{"uris": []}`:                  `"fetch":[]`,
		`{"ports": []}`:                 `"portDefinitions":[]`,
		`{"ports": [2]}`:                `"portDefinitions":[{"protocol":"tcp","port":2}]`,
		`{"portDefinitions": []}`:       `"portDefinitions":[]`,

		`{"healthChecks": [{"protocol": "COMMAND", "command": {"value": "x"}, "portIndex": 0}]}`: `{"value":"x"},"gracePeriodSeconds"`,

		`{"networks": [{"mode": "container/bridge"}]}`: `[{"mode":"container/bridge"}],"requirePorts"`,
	} {
		d, _, err := translated(update, base)
		must(t, err)
		has(t, update, d, want)
	}
}

// docs/marathon.md promises status 422 and the field's name for these.
func TestUnsupportedFields(t *testing.T) {
	t.Parallel()
	const external = `{"containerPath": "a", "external": {"name": "v", "provider": "dvdi", "options": {"dvdi/driver": "d"}}}`
	const check, ready = `{"protocol": "COMMAND", "command": {"value": "true"}}`, `{"portName": "default"}`
	for _, c := range [][2]string{
		{`"executor": "/x"`, "executor"},
		{`"uris": [""]`, "fetch/uri"},
		{`"fetch": [{"uri": "a", "destPath": "../a"}]`, "fetch/destPath"},
		{`"container": {"volumes": [` + external + "," + external + `]}`, "container/volumes/external"},
		{`"resourceLimits": {"cpus": "many"}`, "resourceLimits/cpus"},
		{`"container": {"linuxInfo": {"ipcInfo": {"mode": "x"}}}`, "container/linuxInfo/ipcInfo/mode"},
		{`"container": {"appc": {"image": "i"}}`, "container/appc"},
		{`"container": {"docker": {"credential": {"principal": "a"}}}`, "container/docker/credential"},
		{`"container": {"docker": {"network": "NONE"}}`, "container/docker/network"},
		{`"container": {"docker": {"image": "i", "parameters": [{"key": "shm-size", "value": "x"}]}}`, "container/docker/parameters/0"},
		{`"networks": [{"name": "a"}], "container": {"portMappings": [{"hostPort": 0, "networkNames": ["b"]}]}`, "container/portMappings/0/networkNames"},
		{`"killSelection": "RANDOM"`, "killSelection"},
		{`"container": {"volumes": [{"containerPath": "data", "persistent": {"type": "mount", "size": 10}}]}`, "container/volumes/persistent"},
		{`"role": "ops"`, "role"},
		{`"healthChecks": [` + check + `, {"port": 80}]`, "healthChecks"},
		{`"healthChecks": [{"ipProtocol": "IPv6"}]`, "healthChecks/ipProtocol"},
		{`"readinessChecks": [` + ready + "," + ready + `]`, "readinessChecks"},
		{`"readinessChecks": [{"portName": "default", "protocol": "TCP"}]`, "readinessChecks/protocol"},
		{`"env": {"A": {"secret": "missing"}}`, "secrets"},
		{`"constraints": [["a", "MAX_PER"]]`, "constraints"},
	} {
		_, _, err := translated(`{"cmd": "x", `+c[0]+"}", nil)
		if err == nil {
			t.Errorf("%s is accepted", c[0])
		} else if r := refusalOf(err); r.status != 422 || r.Details[0]["path"] != "/"+c[1] {
			t.Errorf("%s: got %d %v, want 422 for %s", c[0], r.status, r.Details, c[1])
		}
	}
}

func TestSelectors(t *testing.T) {
	t.Parallel()
	labels := map[string]string{"tier": "web", "a b": "c,d"}
	for text, want := range map[string]string{
		"": "true", "tier": "true", "other": "false", "tier==web": "true", "tier != web": "false", "other!=web": "false",
		"tier in (db, web)": "true", "tier notin (db, web)": "false", `tier, a\ b==c\,d`: "true", "tier, other": "false",
		"tier=web": "Invalid", "tier in ()": "Invalid", ",": "Invalid",
	} {
		s, err := parseSelector(text)
		if got := fmt.Sprint(s.matches(labels), err); !strings.Contains(got, want) || (err != nil) != (want == "Invalid") {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}
