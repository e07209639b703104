package config

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

const shortAgent = `follow_cluster = true
agent {
  work_dir = "/var/lib/a"
  masters  = ["127.0.0.1:5050"]
  OWN
}
`

// follower writes the files of an agent from init, with more lines in its agent block, and returns the path of agent.hcl.
func follower(t *testing.T, own string) string {
	t.Helper()
	path := write(t, "agent.hcl", strings.Replace(shortAgent, "OWN", own, 1))
	record := `{"address": "127.0.0.1", "port": 5050, "offered_ports": [{"begin": 100, "end": 200}], "traits": {"containers": true}}`
	if err := os.WriteFile(filepath.Join(filepath.Dir(path), clusterfile.RecordFile), []byte(record), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func loadAt(t *testing.T, path, text string) *Settings {
	t.Helper()
	s, err := LoadAt(path, clusterfile.Revision{Number: 1, Text: text})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestLayersOverrideInOrder(t *testing.T) {
	s := loadAt(t, follower(t, `max_output_files = 9`), `
machines "all" {
  agent {
    max_output_size  = "2MiB"
    max_output_files = 7
    private_files    = null
    hide_syslog      = null
    gc_delay         = "1h"
  }
  plugin "isolator" "disk" { enabled = false }
  plugin "isolator" "unheard-of" { enabled = false }
}
machines "here" {
  hosts = ["*"]
  agent { max_output_size = "3MiB" }
}
machines "elsewhere" {
  hosts = ["no-such-host"]
  agent { max_output_size = "4MiB" }
}`)
	all, err := s.Effective("", nil)
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]string{}
	for _, e := range all {
		got[e.Name] = e.Text() + " " + e.Origin()
	}
	for name, want := range map[string]string{
		"agent.fetcher_isolation":      `true release's defaults`,
		"agent.private_files":          `false default`,
		"agent.gc_delay":               `"1h0m0s" cluster's file (machines "all"):8`,
		"agent.max_output_size":        `"3MiB" cluster's file (machines "here"):15`,
		"agent.max_output_files":       `9 ` + s.Files[0] + `:5`,
		"plugin.isolator.disk.enabled": `false cluster's file (machines "all"):10`,
		"agent.resources.ports":        `"[100-200]" release's defaults`,
	} {
		if got[name] != want {
			t.Errorf("%s is %s, want %s", name, got[name], want)
		}
	}
	has := func(name string) bool {
		return slices.ContainsFunc(s.Plugins, func(p Plugin) bool { return p.Name == name })
	}
	if !has("cgroups") || has("disk") || has("unheard-of") {
		t.Errorf("the plugins are %v, want cgroups but neither of those that are switched off", s.Plugins)
	}
}

func TestAttributesAndResourcesMergeByName(t *testing.T) {
	const file = `
machines "a" {
  agent {
    attributes = { pool = "cad", rack = "r1", old = "x" }
    resources  = "cpus(web):1;cpus:2;gpus:1"
  }
}
machines "b" {
  agent {
    attributes = { old = null }
    resources  = { mem = 64, gpus = null }
  }
}`
	a := loadAt(t, follower(t, "attributes = \"rack:r7\"\nresources = \"cpus:8\""), file).Agent
	if a.Attributes != "pool:cad;rack:r7" || a.Resources != "ports:[100-200];mem:64;cpus:8" {
		t.Errorf("the attributes are %q and the resources %q", a.Attributes, a.Resources)
	}
	a = loadAt(t, follower(t, `resources = jsonencode([{ name = "cpus", type = "SCALAR", scalar = { value = 8 } }])`), file).Agent
	got, err := resource.Parse(a.Resources, "batch")
	want, _ := resource.Parse("ports:[100-200];mem:64;cpus:8", "batch")
	if err != nil || got.String() != want.String() {
		t.Errorf("with JSON, the resources are %v (%v), want %v", got, err, want)
	}
}

func TestClusterFileHasItsOwnVariables(t *testing.T) {
	t.Setenv("MEZZO_VARS_FLAGS", "rack=r7")
	path := follower(t, "hostname = local.name\n}\nlocals {\n name = \"own\"")
	if err := os.WriteFile(filepath.Join(filepath.Dir(path), "row"), []byte("3"), 0o600); err != nil {
		t.Fatal(err)
	}
	a := loadAt(t, path, `
variable "rack" {}
variable "elsewhere" {}
locals {
  name   = "${var.rack}-${file("row")}"
  unused = env("NO_SUCH_VARIABLE")
}
machines "all" {
  agent { attributes = { place = local.name } }
  master { cluster = var.elsewhere }
}`).Agent
	if a.Hostname != "own" || a.Attributes != "place:r7-3" {
		t.Errorf("the host name is %q and the attributes %q", a.Hostname, a.Attributes)
	}
}

func TestLayerErrors(t *testing.T) {
	for text, want := range map[string]string{
		"machines \"a\" {\n agent { colour = 1 }\n}":                     `cluster's file (machines "a"):2:10`,
		"machines \"a\" {\n agent { attributes = 1 }\n}":                 "Invalid value for attributes",
		"variable \"v\" {}\nmachines \"a\" {\n log { level = var.v }\n}": "cluster's file:1:1: Missing value",
	} {
		if _, err := LoadAt(follower(t, ""), clusterfile.Revision{Number: 1, Text: text}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\ngives %v, want %s", text, err, want)
		}
	}
}

func TestShortFileNeedsItsMachine(t *testing.T) {
	_, err := Load(write(t, "agent.hcl", strings.Replace(shortAgent, "OWN", "", 1)))
	if err == nil || !strings.Contains(err.Error(), "needs machine.json") {
		t.Errorf("got %v, want an error about machine.json", err)
	}
}

func TestRefusalHidesWhatTheMachineHasRead(t *testing.T) {
	t.Setenv("PASSWORD", "Hunter2-env")
	t.Setenv("MEZZO_VAR_token", "hunter2-var")
	path := follower(t, "")
	if err := os.WriteFile(filepath.Join(filepath.Dir(path), "key"), []byte("user me\nhunter2-file\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, value := range []string{`env("PASSWORD")`, `upper(substr(env("PASSWORD"), 0, 9))`, `"x${var.token}"`, `file("key")`} {
		text := "variable \"token\" { sensitive = true }\nmachines \"a\" {\n agent { reconfiguration_policy = " + value + " }\n}"
		_, err := LoadAt(path, clusterfile.Revision{Number: 1, Text: text})
		if err == nil || !strings.Contains(strings.ToLower(err.Error()), "hunter2") {
			t.Fatalf("%s gives %v, want an error that quotes the value", value, err)
		}
		problem := clusterfile.Refusal(err).Problem
		if strings.Contains(strings.ToLower(problem), "hunter2") || !strings.Contains(problem, `is not one of "equal"`) {
			t.Errorf("%s gives %q, want the reason without the value", value, problem)
		}
	}
}
