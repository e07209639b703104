package scheduler

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// launchOf returns the task of a job with the given JSON fields. It adds the job's name and the enclosing braces.
func launchOf(t *testing.T, fields string, imageDefaults bool, teamUser string) *mesos.TaskInfo {
	t.Helper()
	v := &job.Version{ImageDefaults: imageDefaults, DockerArguments: imageDefaults}
	if err := json.Unmarshal([]byte(`{"name": "web", `+fields+`}`), &v.Spec); err != nil {
		t.Fatal(err)
	}
	if err := v.Spec.Normalize(); err != nil {
		t.Fatal(err)
	}
	v.Spec.DropDefaults(imageDefaults)
	l := placement.Launch{Version: v, Instance: job.Instance{Ports: make([]job.BoundPort, len(v.Spec.Task.Ports))}}
	return describe(l, resource.Resources{}, teamUser, defaultUser)
}

func TestWhatTheImageDecides(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		fields     string
		old        bool
		team, want string
	}{
		{`"task": {"image": "x"}`, false, "", "[ image_health_check=true image_user=true]"},
		{`"task": {"image": "x"}`, false, "nobody", "[nobody image_health_check=true image_user=true]"},
		{`"task": {"image": "x", "image_user": true}`, false, "web", "[web image_health_check=true image_user=true]"},
		{`"task": {"image": "x", "user": "1000:1000"}`, false, "web", "[1000:1000 image_health_check=true image_user=true]"},
		{`"task": {"image": "x", "docker_parameters": ["user=app"]}`, false, "web", "[ image_health_check=true image_user=true]"},
		{`"task": {"image": "x", "image_user": false, "image_health_check": false}`, false, "", "[nobody image_user=false]"},
		{`"task": {"image": "x", "health": [{"command": "true"}]}`, false, "", "[ image_user=true]"},
		{`"task": {"image": "x", "ready": {"command": "true"}}`, false, "", "[ image_user=true]"},
		{`"task": {"image": "x", "port": [{"name": "a"}], "ready": {}}`, false, "", "[ image_health_check=true image_user=true]"},
		{`"type": "batch", "task": {"image": "x"}`, false, "", "[ image_user=true]"},
		{`"task": {"command": "x"}`, false, "", "[nobody]"},
		{`"task": {"image": "x"}`, true, "", "[nobody image_user=false]"},
		{`"task": {"image": "x", "args": ["makes it a DOCKER container"]}`, true, "", "[nobody image_user=false]"},
		{`"task": {"image": "x", "image_user": true, "image_health_check": true}`, true, "", "[ image_health_check=true image_user=true]"},
	} {
		info := launchOf(t, c.fields, !c.old, c.team)
		got := []string{info.GetCommand().GetUser()}
		for _, l := range info.GetLabels().GetLabels() {
			if l.GetKey() != "check_details" && l.GetKey() != "check_quiet" && !strings.HasPrefix(l.GetKey(), "mezzo.image_") {
				got = append(got, l.GetKey()+"="+l.GetValue())
			}
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestWhereChecksGo(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		task      job.Task
		atAddress bool
		want      string
	}{
		{job.Task{Ready: &job.Check{}, Health: []job.Check{{}}}, true, "advertised advertised"},
		{job.Task{Ready: &job.Check{}, Health: []job.Check{{}}, Networks: []string{"bridge"}}, true, "task task"},
		{job.Task{Ready: &job.Check{Loopback: true}, Health: []job.Check{{Command: "true"}}}, true, " "},
		{job.Task{Ready: &job.Check{}, Health: []job.Check{{}}}, false, " "},
		{job.Task{Ready: &job.Check{AtAddress: true}, Health: []job.Check{{}}}, false, "task "},
	} {
		labels := task{Task: &c.task, version: &job.Version{ChecksAtAddress: c.atAddress}}.labels()
		if got := labels["check_address"] + " " + labels["health_check_address"]; got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestFilesAndSizes(t *testing.T) {
	t.Parallel()
	info := launchOf(t, `"task": {"command": "x", "files": {"a": "1"}, "file": [{"path": "b", "content": "2", "mode": "755"}],
		"secret": [{"name": "s", "file": "c"}, {"name": "s", "file": "d", "mode": "0440"}], "volume": [{"path": "e", "name": "e", "size": "2GB"}]}`, true, "")
	var got []string
	for _, l := range info.GetLabels().GetLabels() {
		got = append(got, l.GetKey()+"="+l.GetValue())
	}
	for _, v := range info.GetContainer().GetVolumes() {
		got = append(got, v.GetContainerPath()+string(v.GetSource().GetSecret().GetValue().GetData()))
		for _, p := range v.GetSource().GetDockerVolume().GetDriverOptions().GetParameter() {
			got = append(got, p.GetKey()+"="+p.GetValue())
		}
	}
	if want := "[file_mode:a=0444 file_mode:b=755 file_mode:d=0440 e size=2GB c d a1 b2]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

// If a task has no label for a file's mode, the agent creates the file with mode 0400. Programs require that mode for a private key.
func TestOldJobsKeepTheModeOfTheirFiles(t *testing.T) {
	t.Parallel()
	for fields, want := range map[string]string{
		`"files": {"a": "1"}`: "", `"files": {"a": "1"}, "image_user": true`: "0444",
		`"file": [{"path": "a", "content": "1"}]`: "", `"file": [{"path": "a", "content": "1", "mode": "0444"}]`: "0444",
	} {
		got := ""
		for _, l := range launchOf(t, `"task": {"image": "x", `+fields+`}`, false, "").GetLabels().GetLabels() {
			if l.GetKey() == job.FileModeLabel+"a" {
				got = l.GetValue()
			}
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", fields, got, want)
		}
	}
}

// The core can't import the agent's constant for this label, so package job has a copy. The two must match.
func TestLabelForImageVolumesIsTheAgents(t *testing.T) {
	t.Parallel()
	labels := launchOf(t, `"task": {"image": "x"}`, true, "").GetLabels().GetLabels()
	if !slices.ContainsFunc(labels, func(l *mesos.Label) bool { return l.GetKey() == job.ImageVolumesLabel }) {
		t.Errorf("the task has the labels %v", labels)
	}
}
