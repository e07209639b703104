//go:build linux

package jobs

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// Under the shipped policy, a team can combine init steps and sidecars with other job features.
func TestCompanionsOfATeam(t *testing.T) {
	t.Parallel()
	s, image := newTemplateSite(t), pushImage(t, v1.Config{})
	for name, part := range map[string]func(templateSite, string){
		"settings": companionsWithAllSettings, "denials": companionsAreDenied, "restart": agentRestartsDuringInit,
		"pull": missingSidecarStopsNothing,
	} {
		t.Run(name, func(t *testing.T) { //nolint:paralleltest // one part restarts an agent
			own, u := s, *s.user
			u.t, own.user = t, &u
			part(own, image)
		})
	}
}

func companionsWithAllSettings(s templateSite, image string) {
	t, folder := s.t, s.t.TempDir()
	cluster.Write(t, folder, "code", "uploaded\n")
	set := s.cluster.Cmd(t, append([]string{"job", "secret", "set", "word"}, s.flags...)...)
	set.Stdin = strings.NewReader("sesame")
	must(t, set.Run())
	s.backend(1, "one")
	says(t, s.run("all", fmt.Sprintf(`update { healthy_for = "0s" }
		task "seed" {
			lifecycle = "init";  image = %q;  secret "word" { env = "WORD" }
			command = "echo $WORD >/data/seed; cat /bin/busybox >/shared/id; busybox chmod 4755 /shared/id; true"
			volume "/data" {;  name = "web-all";  size = "16MiB";  }
		}
		task {
			image = %[1]q;  command = "exec sleep 1000";  upload %q { path = "/app" }
			volume "/data" {;  name = "web-all";  size = "16MiB";  }
			file "/etc/ports" {;  content = "%%%%{ for e in endpoints(\"web\") }[$${e.port}]%%%%{ endfor }";  template = true;  on_change = "none";  }
		}
		task "reader" {
			lifecycle = "sidecar";  image = %[1]q;  user = "app";  command = "exec sleep 1000";  secret "word" { file = "/etc/word" }
			volume "/seen" {;  name = "web-all";  size = "16MiB";  read_only = true;  }
		}
		task "plain" {;  lifecycle = "sidecar";  command = "exec sleep 1000";  }`, image, folder)), 0)
	i := s.serving("all", 1).Instances[0]
	says(t, s.exec("all", "sh", "-c", "cat /app/code /data/seed; echo ${WORD:-none}"), 0, "uploaded\nsesame\nnone\n")
	says(t, s.exec("all/reader", "sh", "-c", "id -u; cat /seen/seed /etc/word; echo >/seen/x"), 1, "4321\nsesame\nsesame", "Read-only")
	// A task that is root in its image must not be able to leave a setuid program that gives another task root on the machine.
	says(t, s.exec("all/plain", "sh", "-c", "[ ! -u shared/id ] || grep ' [^ ]*/shared [^ ]*nosuid' /proc/self/mountinfo"), 0)

	s.backend(1, "two")
	want := fmt.Sprintf("[%d]", s.serving("web", 1).Instances[0].Ports[0].Number)
	cluster.Eventually(t, "the main task gets the new file", func() error {
		if r := s.exec(i.TaskID("main"), "cat", "/etc/ports"); r.Stdout != want {
			return fmt.Errorf("want %s, got %s", want, r)
		}
		return nil
	})
	says(t, s.mezzo("job", "stop", "all"), 0)
}

// missingSidecarStopsNothing checks that the policies allow the task that pulls an image before an update.
func missingSidecarStopsNothing(s templateSite, image string) {
	const file = `update { healthy_for = "0s" }
		task {;  image = %q;  command = "exec sleep 1000";  kill_timeout = "1s";  volume "/data" {;  name = "web-db";  size = "16MiB";  };  }
		task "side" {;  lifecycle = "sidecar";  image = %q;  command = "exec sleep 1000";  kill_timeout = "1s";  }`
	says(s.t, s.run("db", fmt.Sprintf(file, image, image)), 0)
	first := s.serving("db", 1).Instances[0]
	says(s.t, s.run("db", fmt.Sprintf(file, image, image+"-typo")), 1, "-typo", "back to version 1")
	if now := s.serving("db", 1).Instances[0]; now.ID != first.ID {
		s.t.Errorf("%s has replaced %s", now.ID, first.ID)
	}
	says(s.t, s.mezzo("job", "stop", "db"), 0)
}

// companionsAreDenied checks that settings that the policies forbid in a main task are also forbidden in init steps and sidecars.
func companionsAreDenied(s templateSite, image string) {
	for setting, reason := range map[string]string{
		`user = "root"`: "their own users",
		fmt.Sprintf(`image = %q;  privileged = true`, image):                          "privileged",
		fmt.Sprintf(`image = %q;  docker_parameters = ["cap-add=SYS_ADMIN"]`, image):  "may not use CAP_",
		fmt.Sprintf(`image = %q;  docker_parameters = ["volume=shop-db:/db"]`, image): "only their own volumes",
		fmt.Sprintf(`volume "data" { host_path = %q }`, s.t.TempDir()):                "host_paths",
	} {
		for _, lifecycle := range []string{"init", "sidecar"} {
			says(s.t, s.run("greedy", fmt.Sprintf(`type = "batch";  task {;  command = "true";  }
				task "more" {;  lifecycle = %q;  command = "true";  %s;  }`, lifecycle, setting)), 1, reason)
		}
	}
}

// A policy rule that checks one of a job's task fields, such as the image, also applies to each init step and sidecar.
func TestRulesForJobsSeeEachTask(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	s.addRules(`
		deny contains "not that image" if {
			input.action == "run_job"
			not startswith(input.object.task.image, "ours/")
		}
		deny contains "not as root" if {
			input.action == "run_job"
			input.object.task.user == "root"
		}
		deny contains "not unconfined" if {
			input.action == "run_job"
			input.object.task.seccomp_profile == "unconfined"
		}
		deny contains "only for tests" if {
			input.action == "run_job"
			not input.object.labels.env == "test"
		}`)
	withSidecar := func(settings string) string {
		return `{"jobs": [{"name": "web", "count": 0, "task": {"image": "ours/web", "labels": {"env": "test"},
			"containers": [{"name": "side", "lifecycle": "sidecar", "task": {` + settings + `}}]}}]}`
	}
	s.await("alice", "POST /v1/jobs", withSidecar(`"image": "theirs/proxy"`), http.StatusForbidden)
	for settings, reason := range map[string]string{
		`"user": "root"`: "not as root", `"seccomp": "unconfined"`: "not unconfined", `"labels": {"env": "prod"}`: "only for tests",
	} {
		s.expect("alice", "POST /v1/jobs", withSidecar(`"image": "ours/web", `+settings), http.StatusForbidden, reason)
	}
	s.expect("alice", "POST /v1/jobs", withSidecar(`"image": "ours/proxy"`), http.StatusOK, "")
}

// agentRestartsDuringInit checks that a job without retries still succeeds.
func agentRestartsDuringInit(s templateSite, _ string) {
	says(s.t, s.run("patient", `type = "batch";  restart { retries = 0 };  constraint "rack" { is = "r1" }
		task "wait" {;  lifecycle = "init";  command = "until [ -e go ]; do sleep 0.1; done";  }
		task {;  command = "true";  }`, "--detach"), 0)
	initRuns := func(except string) string {
		return s.await("patient", "the init step runs", func(status api.Status) bool {
			return len(status.Instances) == 1 && status.Instances[0].ID != except && status.Instances[0].Message == "init step wait is running"
		}).Instances[0].ID
	}
	first := initRuns("")
	s.cluster.Agents[1].Kill()
	s.cluster.Agents[1].Start()
	s.exec(initRuns(first)+".wait", "touch", "go") // don't check the result: the init step may exit before exec returns
	s.await("patient", "it succeeds", func(status api.Status) bool { return status.LastRun().Phase == job.Succeeded })
}

func TestRulesForJobsSeeEachContainerOfAPod(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	s.addRules(`
		runs if input.action == "run_job"
		deny contains "not that image" if { runs; startswith(input.object.task.image, "theirs/") }
		deny contains "not as root" if { runs; input.object.task.user == "root" }
		deny contains "not unconfined" if { runs; input.object.task.seccomp_profile == "unconfined" }
		deny contains "not the agent's IPC" if { runs; "agent_ipc" in input.object.task.privileges }
		deny contains "only for tests" if { runs; not input.object.labels.env == "test" }`)
	const ours, unconfined = `"image": {"kind": "DOCKER", "id": "ours/b"}`, `"linuxInfo": {"seccomp": {"unconfined": true}}`
	pod := func(own, second string) string {
		return `{"id": "/pod", "scaling": {"kind": "fixed", "instances": 0}, "labels": {"env": "test"}, ` + own + `"containers": [
			{"name": "a", "image": {"kind": "DOCKER", "id": "ours/a"}}, {"name": "b", ` + second + `}]}`
	}
	s.await("alice", "POST /v2/pods?dryRun=true", pod("", `"image": {"kind": "DOCKER", "id": "theirs/b"}`), http.StatusForbidden)
	for body, reason := range map[string]string{
		pod("", ours+`, "user": "root"`):                                 "not as root",
		pod("", ours+`, "labels": {"env": "prod"}`):                      "only for tests",
		pod("", ours+", "+unconfined):                                    "not unconfined",
		pod(unconfined+",", ours):                                        "not unconfined",
		pod(`"linuxInfo": {"ipcInfo": {"mode": "SHARE_PARENT"}},`, ours): "IPC",
	} {
		s.expect("alice", "POST /v2/pods", body, http.StatusForbidden, reason)
	}
	s.expect("alice", "POST /v2/pods", pod("", ours), http.StatusCreated, "")
}
