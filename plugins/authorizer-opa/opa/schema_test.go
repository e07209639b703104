package opa

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/open-policy-agent/opa/v1/ast"
	"github.com/open-policy-agent/opa/v1/loader"
	"github.com/open-policy-agent/opa/v1/rego"

	"github.com/mezzo-cluster/mezzo/plugins/authorizer-opa/policyschema"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

const (
	schemaDir   = "../../../configs/schemas"
	inputSchema = schemaDir + "/input.json"
	dataSchema  = schemaDir + "/data.json"
)

func TestSchemaFilesAreCurrent(t *testing.T) {
	t.Parallel()
	for path, schema := range map[string]*policyschema.Schema{inputSchema: policyschema.Input(), dataSchema: policyschema.Data()} {
		if readFile(t, path) != string(schema.JSON()) {
			t.Errorf("%s is stale: run `make reference`", path)
		}
	}
}

// opaCheck makes the calls that `opa check --strict --schema SCHEMA DIR` does.
func opaCheck(t *testing.T, schema, dir string) string {
	t.Helper()
	schemas, err := loader.Schemas(schema)
	if err != nil {
		t.Fatal(err)
	}
	files, err := loader.NewFileLoader().WithProcessAnnotation(true).All([]string{dir})
	if err != nil {
		t.Fatal(err)
	}
	c := ast.NewCompiler().WithSchemas(schemas).WithEnablePrintStatements(true).WithStrict(true).WithUseTypeCheckAnnotations(true)
	if c.Compile(files.ParsedModules()); c.Failed() {
		return c.Errors.Error()
	}
	return ""
}

func TestOPAChecksWithTheSchemas(t *testing.T) {
	t.Parallel()
	if got := opaCheck(t, inputSchema, shipped); got != "" {
		t.Errorf("shipped policies: %s", got)
	}
	const annotation = "\n# METADATA\n# schemas:\n# - input: schema.input\n# - data: schema.data\n"
	for _, c := range []struct{ schema, rego, want string }{
		{inputSchema, `allow if input.object.limit_amounts.cpus <= 4`, ""},
		{inputSchema, `allow if input.object.images == "redis"`, "match error"},
		{inputSchema, `allow if startswith(input.object.images, "redis")`, "startswith: invalid argument"},
		{inputSchema, `allow if input.object.framework.princpal`, "undefined ref"},
		{schemaDir, annotation + `allow if input.subject.principal in data.admins`, ""},
		{schemaDir, annotation + `allow if input.subject.principal == data.admins`, "match error"},
	} {
		if got := opaCheck(t, c.schema, policyDir(t, c.rego)); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", c.rego, got, c.want)
		}
	}
}

// matches reports whether a document matches a schema, according to OPA's validator.
func matches(t *testing.T, schema, document string) bool {
	t.Helper()
	results, err := rego.New(rego.Query("json.match_schema(input[0], input[1])[0] = x"), rego.StrictBuiltinErrors(true),
		rego.Input([]string{document, readFile(t, schema)})).Eval(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return results[0].Bindings["x"] == true
}

func TestSchemasValidateDocuments(t *testing.T) {
	t.Parallel()
	for _, a := range authorizer.Actions() {
		in, err := ast.JSON(input(subjectTerm(authorizer.Subject{Principal: "web", Groups: []string{"g"}}), a.Action, a.Object, ast.ObjectTerm()))
		text, _ := json.Marshal(in)
		if err != nil || !matches(t, inputSchema, string(text)) {
			t.Errorf("%s isn't valid: %v", text, err)
		}
	}
	launch := func(object string) string {
		return `{"subject": {}, "action": "run_task", "kind": "task", "object": ` + object + `}`
	}
	for _, c := range []struct {
		schema, document string
		want             bool
	}{
		{inputSchema, launch(`{"amounts": {"fpgas": 1}}`), true},
		{inputSchema, launch(`{"amounts": {"cpus": "1"}}`), false},
		{inputSchema, launch(`{"hostname": "a"}`), false},
		{inputSchema, launch(`{"privileges": ["root"]}`), false},
		{dataSchema, readFile(t, shipped+"/data.json"), true},
		{dataSchema, `{"$schema": "x", "banned": [], "teams": {"web": {"pager": 1}}}`, true},
		{dataSchema, `{"teams": {"web": {"gpus": "false"}}}`, false},
	} {
		if got := matches(t, c.schema, c.document); got != c.want {
			t.Errorf("%s: valid is %v", c.document, got)
		}
	}
}

// The combined schema for all kinds of objects has only one entry per field name.
func TestFieldsOfOneNameHaveOneType(t *testing.T) {
	t.Parallel()
	seen := map[string]authorizer.FieldInfo{}
	for _, k := range authorizer.Kinds() {
		for _, f := range k.Fields {
			if other, ok := seen[f.Name]; ok && (other.Type != f.Type || other.Kind != f.Kind) {
				t.Errorf("%s is a %s in %s, and a %s elsewhere", f.Name, f.Type, k.Kind, other.Type)
			}
			seen[f.Name] = f
		}
	}
}
