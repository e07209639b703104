package auth

import (
	"encoding/json"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func taskFromJSON(t *testing.T, text string) *Task {
	t.Helper()
	info := &mesos.TaskInfo{}
	if err := (protojson.UnmarshalOptions{AllowPartial: true}).Unmarshal([]byte(text), info); err != nil {
		t.Fatal(err)
	}
	return &Task{Framework: &Framework{}, Info: func() *mesos.TaskInfo { return info }}
}

func TestAmountsOfATask(t *testing.T) {
	t.Parallel()
	cpus := func(n string) string { return `{"name": "cpus", "scalar": {"value": ` + n + `}}` }
	for name, c := range map[string]struct{ task, amounts, limits string }{
		"none":  {`{}`, `null`, `null`},
		"parts": {`{"resources": [` + cpus("0.1") + `,` + cpus("0.2004") + `]}`, `{"cpus":0.3}`, `{"cpus":0.3}`},
		"executor": {
			`{"resources": [` + cpus("1") + `], "limits": {"cpus": {"value": 3}}, "executor": {"resources": [` + cpus("0.5") + `]}}`, `{"cpus":1.5}`, `{"cpus":3.5}`,
		},
		"unlimited": {`{"resources": [` + cpus("1") + `], "limits": {"cpus": {"value": "Infinity"}}}`, `{"cpus":1}`, `{"cpus":1000000000000000}`},
		"invalid":   {`{"resources": [` + cpus(`"NaN"`) + `,` + cpus("-9") + `,` + cpus("5") + `]}`, `{"cpus":5}`, `{"cpus":5}`},
		"others": {
			`{"resources": [{"name": "gpus", "scalar": {"value": 2}}, {"name": "keys", "set": {"item": ["a"]}}, {"name": "ports", "ranges": {"range": [{"begin": 1, "end": 3}]}}]}`,
			`{"gpus":2,"keys":1,"ports":3}`, `{"gpus":2,"keys":1,"ports":3}`,
		},
	} {
		fields := fieldMap(taskFromJSON(t, c.task))
		for field, want := range map[string]string{"amounts": c.amounts, "limit_amounts": c.limits} {
			if got, err := json.Marshal(fields[field]); err != nil || string(got) != want {
				t.Errorf("%s: %s is %s, %v, want %s", name, field, got, err, want)
			}
		}
	}
}

func TestAPartOfAGPUCountsAsAGPU(t *testing.T) {
	t.Parallel()
	const label = `"labels": {"labels": [{"key": "mezzo.gpu_holder", "value": "holder"}]}`
	for _, task := range []string{`{` + label + `}`, `{"executor": {` + label + `}}`, `{` + label + `, "executor": {` + label + `}}`} {
		fields := fieldMap(taskFromJSON(t, task))
		for field, want := range map[string]string{"resources": `["gpus"]`, "amounts": `{"gpus":1}`, "limit_amounts": `{"gpus":1}`} {
			if got, err := json.Marshal(fields[field]); err != nil || string(got) != want {
				t.Errorf("%s: %s is %s, %v, want %s", task, field, got, err, want)
			}
		}
	}
}

func TestLaunchesOfOtherSizesAreNotRepeated(t *testing.T) {
	t.Parallel()
	var tasks []Object
	for _, size := range [][2]string{{"1", "32"}, {"1", "64"}, {"5", "32"}} {
		tasks = append(tasks, taskFromJSON(t, `{"resources": [{"name": "cpus", "scalar": {"value": `+size[0]+`}}, {"name": "mem", "scalar": {"value": `+size[1]+`}}]}`))
	}
	if keys := launchKeys(Principal{}, tasks, []string{"limit_amounts.cpus"}); keys[0] != keys[1] || keys[0] == keys[2] {
		t.Errorf("the keys don't depend on exactly the CPUs: %x", keys)
	}
}
