package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	pluginv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/plugin/v1"
)

const someAgent = "agent {\n work_dir = \"/x\"\n masters = [\"a:1\"]\n}\n"

// lines puts each setting and brace of a short text on a line of its own. " ; " separates settings.
func lines(text string) string {
	return strings.NewReplacer(" { ", " {\n", " }", "\n}", " ; ", "\n").Replace(text) + "\n"
}

// shownFolder loads a valid agent block, followed by the given files as 0.hcl, 1.hcl and so on. It returns the warnings and
// the effective settings, or the error. The plugin isolator "p" uses the schema that everything() returns.
func shownFolder(t *testing.T, files ...string) string {
	t.Helper()
	dir := filepath.Dir(write(t, "0-base.hcl", someAgent))
	for i, text := range files {
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint(i, ".hcl")), []byte(lines(text)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var all []Effective
	var out strings.Builder
	s, err := Load(dir)
	if err == nil {
		all, err = s.Effective("/plugins", map[string]*pluginv1.Block{"isolator p": everything()})
		out.WriteString(strings.Join(s.Warnings, "\n") + "\n")
	}
	for _, e := range all {
		fmt.Fprintf(&out, "%s = %s # %s\n", e.Name, e.Text(), e.Origin())
	}
	if err != nil {
		out.WriteString(err.Error())
	}
	return strings.ReplaceAll(out.String(), dir+string(filepath.Separator), "")
}

// folderCase is a test case. want lists texts that shownFolder's output must contain. A text that starts with "!" must be absent.
type folderCase struct{ files, want []string }

func (c folderCase) check(t *testing.T) {
	t.Helper()
	got := shownFolder(t, c.files...)
	for _, want := range c.want {
		if text, unwanted := strings.CutPrefix(want, "!"); strings.Contains(got, text) == unwanted {
			t.Errorf("%q: want %q in\n%s", c.files, want, got)
		}
	}
}

func inConfig(text string) string { return `plugin "isolator" "p" { config { ` + text + ` } }` }

func TestOverrides(t *testing.T) {
	t.Parallel()
	jwt := func(key string) string { return `authentication "jwt" { key_file = "/` + key + `" }` }
	for _, c := range []folderCase{
		{[]string{`agent { gc_delay = "1h" ; images { keep = ["a"] ; fsync = true } }`, `agent { images { keep = ["b"] } }`},
			[]string{`agent.work_dir = "/x" # 0-base.hcl:2`, `gc_delay = "1h0m0s" # 0.hcl:2`, `keep = ["b"] # 1.hcl:3`, `fsync = true # 0.hcl:5`}},
		{[]string{`agent { gc_delay = "1h" }`, `agent { gc_delay = null }`}, []string{`gc_delay = "168h0m0s" # default`}},
		{[]string{`agent { gc_delay = "1h" }`, `agent { gc_delay = "soon" }`}, []string{"1.hcl:2:12: Invalid value for gc_delay"}},
		{[]string{`log {} ; log {}`, `log {}`}, []string{"0.hcl:2:1: Duplicate block: log is already defined at 0.hcl:1."}},
		{[]string{`agent { images {} ; images {} }`, `agent { images {} }`}, []string{"0.hcl:3:1: Duplicate images block"}},
		{[]string{`agent { images {} }`, `agent { images {} ; images {} }`}, []string{"1.hcl:3:1: Duplicate images block", "!1.hcl:2"}},
		{[]string{`agent { ` + jwt("a") + ` }`, `agent { authentication "jwt" { prefix = "p:" } }`}, []string{`[0].jwt.key_file = "/a"`, `[0].jwt.prefix = "p:" # 1.hcl:3`, "![1]"}},
		{[]string{`agent { ` + jwt("a") + ` ; ` + jwt("b") + ` }`, `agent { ` + jwt("c") + ` }`}, []string{`[0].jwt.key_file = "/c"`, "![1]"}},
		{[]string{`agent { ` + jwt("a") + ` ; authentication "basic" { credentials_file = "/b" } ; ` + jwt("c") + ` }`, `agent {}`},
			[]string{`[0].jwt.key_file = "/a"`, `[1].basic.credentials_file = "/b"`, `[2].jwt.key_file = "/c"`}},
		{[]string{`plugin "isolator" "p" { cgroup { pids = 9 } } ; plugin "isolator" "q" {}`, `plugin "isolator" "p" { cgroup { cpus = 2 } }`},
			[]string{"cgroup.pids = 9 # 0.hcl:3", "cgroup.cpus = 2 # 1.hcl:3", "p.config.secret = (not set) # default\nplugin.isolator.q.binary"}},
		{[]string{inConfig(`int = 2 ; on = false ; single { name = "a" } ; labelled "x" { name = "x" }`), inConfig(`int = 3 ; single { weight = 4 } ; labelled "x" { weight = 5 } ; labelled "y" { name = "y" }`)},
			[]string{"int = 3 # 1.hcl:3", "on = false # 0.hcl:4", `single.name = "a"`, "single.weight = 4", `labelled.x.name = "x"`, "labelled.x.weight = 5", "labelled.y.weight = 1 # default"}},
		{[]string{inConfig(`rule { name = "a" ; weight = 2 }`), inConfig(`rule { name = "b" }`)}, []string{`rule[0].name = "b"`, "rule[0].weight = 1", "!rule[1]"}},
		{[]string{inConfig(`int = 2`), inConfig(`int = 11`)}, []string{"1.hcl:3:7: Invalid value for int"}},
		{[]string{inConfig(`single { name = "a" } ; single { name = "b" }`), inConfig(`single {}`)}, []string{"0.hcl:6:1: Too many blocks"}},
	} {
		c.check(t)
	}
}

func TestEffectiveHidesSecrets(t *testing.T) {
	t.Parallel()
	folderCase{[]string{
		`agent { join_token = "4711" ; executor_environment_variables = {A = "4711"} ; hostname = local.name }`,
		`agent { images { docker_config = jsonencode({a = 4711}) ; appc_simple_discovery_uri_prefix = "https://me:4711@host/" } }`,
		`tracing { endpoint = "http://a" ; headers = {key = "4711"} }`,
		`variable "v" { default = "4711" ; sensitive = true } ; locals { name = "a${var.v}" }`,
		inConfig(`secret = "4711"`), `plugin "isolator" "unknown" { config { a = 4711 ; b { c = 4711 } } }`,
	}, []string{
		"!4711", "join_token = (hidden)", `{ key = "(hidden)" }`, "https://(hidden)@host/", "hostname = (hidden)", "config.secret = (hidden)", "unknown.config.b.c = (hidden)",
		`config.every = "1m30s" # default`, `config.size = "64MiB" # default`, `fetcher_max_size = "16GiB" # default`, "agent.region = (not set)",
	}}.check(t)
}

// If you add a new kind of block, also list it in Settings.Effective.
func TestEffectiveHasEverySetting(t *testing.T) {
	t.Parallel()
	got := shownFolder(t, `master { data_dir = "/m" ; rate_limit "a" {} ; tls { cert_file = "/a" ; key_file = "/a" ; ca_file = "/a" } }`,
		`master { authentication "basic" { credentials_file = "/a" } ; authentication "jwt" { key_file = "/a" } ; authentication "plugin" { name = "a" } }`,
		`master { authentication "oidc" { issuer = "a" ; client_id = "a" } ; authentication "certificate" { ca_file = "/a" ; revoked_serials = ["0B:AD"] } }`,
		`master { authentication "shared" { scheduler_key_file = "/a" } }`,
		`tracing { endpoint = "http://a" } ; plugin "authenticator" "a" {} ; plugin "hook" "off" { enabled = false }`,
		`plugin "allocator" "a" { cgroup {} ; registry {} ; source = "/a" ; version = "1.0.0" ; trusted_keys = ["RWQ`+strings.Repeat("A", 53)+`"] }`)
	for _, b := range Blocks() {
		block := map[string]string{"plugin": "allocator.a", "rate_limit": "rate_limit.a"}[b.Name]
		if block == "" {
			block = strings.TrimPrefix(b.Name, "authentication ")
		}
		for _, a := range b.Attributes {
			block := block
			if a.Name == "enabled" { // it's only listed for a plugin that is switched off
				block = "hook.off"
			}
			if !strings.Contains(got, block+"."+a.Name+" = ") {
				t.Fatalf("%s.%s is not in\n%s", block, a.Name, got)
			}
		}
	}
}
