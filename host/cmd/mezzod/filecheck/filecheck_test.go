package filecheck

import (
	"strings"
	"testing"

	"github.com/zclconf/go-cty/cty"

	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	pluginv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/plugin/v1"
)

func check(t *testing.T, body, rest string) ([]string, error) {
	t.Helper()
	f, err := clusterfile.Parse("c.hcl", []byte("machines \"all\" {\n"+body+"\n}\n"+rest))
	if err != nil {
		t.Fatal(err)
	}
	return Check(t.Context(), "c.hcl", f)
}

func TestMistakes(t *testing.T) {
	for _, c := range []struct{ body, rest, want string }{
		{body: `agent { max_output_sise = "1GiB" }`, want: `Did you mean "max_output_size"`},
		{body: `agent { strict = "yes" }`, want: "c.hcl:2:18: Invalid value for strict"},
		{body: `agent { resources = { cpus = "many" } }`, want: "Invalid value for resources"},
		{body: `agent { strict = local.missing }`, want: "c.hcl:2:"},
		{body: "agent {\n images { colour = 1 }\n}", want: "c.hcl:3:"},
		{body: "master {\n authentication \"magic\" {}\n}", want: "Unknown scheme"},
		{body: "master {\n plugin \"hook\" {}\n}", want: "Missing name"},
		{body: `plugin "isolator" "linux" { enabled = false }`, want: "Built-in plugin"},
		{body: `master { data_dir = env("DATA") }`, want: "each machine's own file"},
		{body: `scheduler { listen = "10.0.0.1:1" }`, want: "each machine's own file"},
		{body: `agent { join_token = "hunter2" }`, want: "Secret"},
		{body: `tracing { headers = { a = env("A"), b = "hunter2" } }`, want: "Secret"},
		{body: `tracing { headers = { a = env("A", "hunter2") } }`, want: "Secret"},
		{body: `tracing { headers = local.h }`, rest: `locals { h = { a = "hunter2" } }`, want: "Secret"},
		{body: `master { identity_issuer = "https://me:hunter2@example.com" }`, want: "Secret"},
		{body: "plugin \"hook\" \"x\" {\n config { url = \"zk://me:hunter2@example.com\" }\n}", want: "Secret"},
		{body: "plugin \"hook\" \"x\" {\n config { api_key = \"hunter2\" }\n}", want: "Secret"},
		{body: "plugin \"hook\" \"x\" {\n config { logins = [{ Password = \"hunter2\" }] }\n}", want: "Secret"},
		{body: "agent {\n images { docker_config = jsonencode({ auths = \"hunter2\" }) }\n}", want: "Secret"},
		{rest: "variable \"v\" {\n sensitive = true\n default = \"hunter2\"\n}", want: "c.hcl:6:2: Secret"},
	} {
		_, err := check(t, c.body, c.rest)
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s%s\ngives %v, want %s and no secret", c.body, c.rest, err, c.want)
		}
	}
}

func TestWhatOnlyMachinesKnowPasses(t *testing.T) {
	warnings, err := check(t, `
agent {
  attributes      = { rack = var.rack, old = null }
  resources       = { cpus = 8, gpus = null }
  max_output_size = env("SIZE")
  private_files   = null
  images { docker_config = "/root/.docker/config.json" }
  executor_environment_variables = { TZ = "UTC" }
}
tracing { headers = { authorization = "Bearer ${trimspace(file("/no/such/file"))}" } }
plugin "volume" "site" {
  drivers = ["nfs"]
  config { anything = { token = env("TOKEN"), token_file = "/etc/token", use_password = true } }
}`, `variable "rack" { type = string }`)
	if err != nil || len(warnings) != 1 || !strings.Contains(warnings[0], `volume "site"`) {
		t.Errorf("got %v and the warnings %q, want only a warning about the plugin", err, warnings)
	}
}

func TestSecretsInsideOfObjects(t *testing.T) {
	login := &pluginv1.Type{Attributes: []*pluginv1.Attribute{{Name: "user"}, {Name: "password", Sensitive: true}}}
	logins := &pluginv1.Attribute{Type: &pluginv1.Type{Element: login}}
	with := func(password cty.Value) cty.Value {
		return cty.TupleVal([]cty.Value{cty.ObjectVal(map[string]cty.Value{"user": cty.StringVal("me"), "password": password})})
	}
	if !hasSecret(logins, with(cty.StringVal("hunter2"))) || hasSecret(logins, with(cty.UnknownVal(cty.String))) {
		t.Error("want a secret only if the password is written in the file")
	}
}
