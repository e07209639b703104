package config

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
)

func TestVariablesAndLocals(t *testing.T) {
	t.Parallel()
	for _, c := range []folderCase{
		{[]string{`agent { hostname = local.a }`, `locals { a = "${local.b}-${var.v}" } ; locals { b = env("MEZZO_SURELY_NOT_SET", "x") }`, `variable "v" { default = 1 }`},
			[]string{`hostname = "x-1" # 0.hcl:2, local.a from 1.hcl:2, var.v from default at 2.hcl:2, local.b from 1.hcl:5, env.MEZZO_SURELY_NOT_SET from its default`}},
		{[]string{`variable "v" { type = number ; default = 1 } ; locals { a = 1 } ; ` + inConfig("int = var.v + local.a"), `variable "v" { default = "2" } ; locals { a = 5 }`}, []string{"int = 7"}},
		{[]string{`locals { a = local.b ; b = local.c ; c = local.b }`}, []string{"0.hcl:3:1: Cycle in locals: local.b uses local.c uses local.b."}},
		{[]string{`locals { a = 1 } ; locals { a = 2 }`, `locals { a = 3 }`}, []string{"0.hcl:5:1: Duplicate local: a is already defined at 0.hcl:2."}},
		{[]string{`locals { rack = 1 ; a = local.rak }`}, []string{`0.hcl:3:5: Unknown local: There is no local "rak"; did you mean "rack"?`}},
		{[]string{`variable "rack" { description = "The rack." }`}, []string{"0.hcl:1:1: Missing value: Pass --var rack=VALUE, or give the variable a default. The rack."}},
		{[]string{`variable "v" { type = number ; default = "x" }`}, []string{"0.hcl:3:11: Invalid value for default: a number is required."}},
		{[]string{`variable "v" { type = strin ; default = "x" }`}, []string{"0.hcl:2:8: Invalid type specification"}},
		{[]string{`variable "rack" { default = "" } ; agent { zone = var.rak ; region = rack }`}, []string{`did you mean "rack"?`, "Write var.rack."}},
	} {
		c.check(t)
	}
}

func TestSourcesOfVariables(t *testing.T) {
	files := []string{
		`variable "n" { default = 1 } ; variable "all" { type = list(string) ; default = [] }`, `agent { volume_gid = var.n ; disabled_endpoints = var.all }`,
	}
	check := func(in hclfile.Inputs, want ...string) {
		t.Helper()
		if err := in.Export(); err != nil {
			t.Fatal(err)
		}
		folderCase{files, want}.check(t)
	}
	t.Setenv("MEZZO_VARS_FILE", "")
	t.Setenv("MEZZO_VARS_FLAGS", "")
	t.Setenv("MEZZO_VAR_n", "2")
	check(hclfile.Inputs{}, "volume_gid = 2 # 1.hcl:2, var.n from env MEZZO_VAR_n")
	file := write(t, "node.vars", "\ufeffn = 3\r\nal = 1\r\n")
	check(hclfile.Inputs{Files: []string{file}}, "volume_gid = 3 # 1.hcl:2, var.n from "+file+":1", `node.vars:2: There is no variable "al"; did you mean "all"?`)
	check(hclfile.Inputs{Values: map[string]string{"n": "4", "all": `["/a&b=c"]`}}, "volume_gid = 4 # 1.hcl:2, var.n from --var", `disabled_endpoints = ["/a&b=c"]`)
	check(hclfile.Inputs{Values: map[string]string{"n": "x", "all": "/a"}}, "var.n: a number is required (from --var)", `write a list as ["a", "b"]`)
	check(hclfile.Inputs{Values: map[string]string{"m": "1"}}, `Unknown variable in --var: There is no variable "m".`)
	check(hclfile.Inputs{Files: []string{filepath.Join(t.TempDir(), "none")}}, "Can't read variables")
}

func TestHints(t *testing.T) {
	t.Parallel()
	for source, want := range map[string]string{
		"agent {\n gc_delay = 30s\n}":                         `bad.hcl:2:13: Missing quotes: Durations and sizes are strings: write "30s".`,
		"\ufeffagent {\r\n gc_delay = 1h30m # long\r\n}":      `write "1h30m"`,
		"agent {\n gc_delay = 2weeks\n}":                      `write "2weeks"`,
		"log { max_size = 1.5 GiB }":                          `write "1.5GiB"`,
		"plugin \"a\" \"b\" {\n config {\n a = [5ms]\n}\n}":   `write "5ms"`,
		"master {\n agent_removal_rate_limit = 2/10m\n}":      `write "2/10m"`,
		"agent {\n hostname = \"${HOSTNAME}\"\n}":             `write env("HOSTNAME")`,
		"plugin \"authorizer\" \"a\" {\n policies = \"/\"\n}": "config { policies = ... }",
		"plugin \"isolator\" \"cni\" {\n ports {}\n}":         "config { ports { ... } }",
		"\ufeff\n{\n  \"agent\": {\"work_dir\": \"/x\"}\n}\n": "bad.hcl: This is JSON, not HCL",
	} {
		if got := loadError(t, source); !strings.Contains(got, want) {
			t.Errorf("%q: want %q in\n%s", source, want, got)
		}
	}
}

func TestNearMissesOfResources(t *testing.T) {
	t.Parallel()
	for name, meant := range map[string]string{
		"cpu": "cpus", "CPUs": "cpus", "cups": "cpus", "cores": "cpus", "memory": "mem", "RAM": "mem", "disks": "disk", "port": "ports", "gpu": "gpus",
		"cpus": "", "tpus": "", "disk2": "", "licenses": "", "pods": "", "ssd": "", "fpga": "", "memory_bandwidth": "",
	} {
		for _, syntax := range []string{"a:1; %s:0", "%s(eng):1", `[{"name": %q, "type": "SCALAR", "scalar": {"value": 1}}]`} {
			warnings := load(t, "agent {\n work_dir = \"/x\"\n masters = [\"a:1\"]\n resources = "+strconv.Quote(fmt.Sprintf(syntax, name))+"\n}").Warnings
			want := fmt.Sprintf("good.hcl:4: resources has %q, which is a custom resource; did you mean %q?", name, meant)
			if got := strings.Join(warnings, ""); meant == "" && got != "" || meant != "" && !strings.Contains(got, want) {
				t.Errorf("%s in %s: got %q", name, syntax, got)
			}
		}
	}
}
