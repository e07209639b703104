package compose_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/compose"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/docker"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func taskOf(t *testing.T, keys string) *job.Task {
	t.Helper()
	p := mustLoad(t, files{"compose.yaml": web(keys)}, compose.Options{})
	if slices.ContainsFunc(p.Notes, func(n compose.Note) bool { return n.Kind == compose.Warning }) {
		t.Errorf("%s: %s", keys, notes(p))
	}
	return &p.Jobs[0].Task
}

func TestNoNewPrivilegesInAllSpellings(t *testing.T) {
	t.Parallel()
	for suffix, want := range map[string]bool{"": true, ":true": true, "=true": true, "=1": true, ":false": false, "=false": false} {
		var d mesos.ContainerInfo_DockerInfo
		for _, p := range taskOf(t, "security_opt: ['no-new-privileges"+suffix+"']").DockerParameters {
			key, value, _ := strings.Cut(p, "=")
			d.Parameters = append(d.Parameters, &mesos.Parameter{Key: &key, Value: &value})
		}
		if o, err := docker.OptionsOf(&d); err != nil || o.NoNewPrivileges != want {
			t.Errorf("no-new-privileges%s: got %t, %v", suffix, o.NoNewPrivileges, err)
		}
	}
}

func TestHonoredProtections(t *testing.T) {
	t.Parallel()
	for keys, want := range map[string][]string{
		"pids_limit: 50": {"pids-limit=50"}, "deploy: {resources: {limits: {pids: 9}}}": {"pids-limit=9"}, "pids_limit: -1": nil,
		"security_opt: [seccomp=builtin]": nil, "volumes: ['/srv/noexec:/noexec:ro,nosuid,nodev']": nil,
		"volumes: [{type: bind, source: /srv, target: /a, read_only: true, bind: {recursive: readonly}}]": nil,
	} {
		if got := taskOf(t, keys).DockerParameters; !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", keys, got, want)
		}
	}
	if got := taskOf(t, "storage_opt: {size: 2G}").Disk; got != 2048 {
		t.Errorf("disk is %v", got)
	}
	if got := taskOf(t, "userns_mode: auto\nlabels: {user_namespace: 'false'}").Labels; got["user_namespace"] != "true" {
		t.Errorf("the labels are %v", got)
	}
}

// A key is refused if it protects something, and only gets a warning if it asks for less protection or for what already holds.
func TestProtectionsThatCantBeEnforced(t *testing.T) {
	t.Parallel()
	const large = "configs: {c: {file: large}}\n"
	for protects, harmless := range map[string]string{
		"security_opt: [apparmor=strict]":       "security_opt: ['apparmor:unconfined']",
		"security_opt: ['label:level:s0:c1']":   "security_opt: ['label:disable']",
		"security_opt: [seccomp=./strict.json]": "userns_mode: host",
		"sysctls: {net.ipv4.ip_forward: 0}":     "sysctls: {net.ipv4.ip_forward: 1, net.ipv6.conf.all.disable_ipv6: 1}",
		"volumes: ['/srv:/a:ro,noexec']":        "volumes: ['/srv:/a:ro,z']",
		"devices: ['/dev/sda:/dev/sda:r']":      "device_cgroup_rules: ['c 1:3 mr']",
		"isolation: hyperv":                     "isolation: process",
		"logging: {driver: none}":               "logging: {driver: local}",
		"pull_policy: never":                    "pull_policy: daily",
		"umask: 0o077":                          "umask: 0o002",
		"configs: [{source: c, mode: 0o400}]":   "configs: [{source: c, mode: 0o444}]",
		"volumes: [{type: bind, source: /srv, target: /a, bind: {recursive: disabled}}]": "uts: host",
	} {
		all := files{"compose.yaml": web(protects) + large, "large": strings.Repeat("x", 9<<10)}
		if _, err := load(t, all, compose.Options{}); err == nil || !strings.Contains(err.Error(), "can't be enforced") {
			t.Errorf("%s: got %v", protects, err)
		}
		all["compose.yaml"] = web(harmless) + large
		wantIn(t, notes(mustLoad(t, all, compose.Options{})), `:4: warning: service "web"`)
	}
}

func TestBuiltImageIsNeverPulled(t *testing.T) {
	t.Parallel()
	const services = "services:\n  web: {build: ., image: acme/app}\n  worker: {image: acme/app, pull_policy: never}\n"
	p := mustLoad(t, files{"compose.yaml": services}, compose.Options{})
	worker := p.Jobs[slices.IndexFunc(p.Jobs, func(s job.Spec) bool { return strings.HasSuffix(s.Name, "/worker") })].Task
	if worker.Image != job.UnbuiltImage || worker.Build == nil {
		t.Errorf("the worker has the image %q and the build %v", worker.Image, worker.Build)
	}
}
