package opa

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/plugins/authorizer-opa/policyschema"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

const referencePage = "../../../docs/reference/policy-input.md"

var update = flag.Bool("update", false, "write the generated tables of docs/reference/policy-input.md")

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// The tables of fields and actions are generated from the SDK's descriptions.
func TestReferenceHasAllFieldsAndActions(t *testing.T) {
	page := readFile(t, referencePage)
	want := page
	for name, tables := range map[string]string{"fields": fieldTables(), "actions": actionTable()} {
		begin, end := "<!-- generated from sdk/authorizer: "+name+" -->\n", "<!-- end of generated text -->\n"
		before, rest, _ := strings.Cut(want, begin)
		_, after, found := strings.Cut(rest, end)
		if !found {
			t.Fatalf("the page lacks %q or %q", begin, end)
		}
		want = before + begin + tables + "\n" + end + after
	}
	if *update {
		if err := os.WriteFile(referencePage, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if page != want {
		t.Errorf("docs/reference/policy-input.md is stale; run go test ./plugins/authorizer-opa/opa -run %s -update", t.Name())
	}
}

func fieldTables() string {
	var b strings.Builder
	for _, k := range authorizer.Kinds() {
		fmt.Fprintf(&b, "\n### %s\n\n%s%s.\n", k.Kind, strings.ToUpper(k.Doc[:1]), k.Doc[1:])
		if len(k.Fields) > 0 {
			b.WriteString("\n| field | type | value |\n| --- | --- | --- |\n")
		}
		for _, f := range k.Fields {
			typ := string(f.Type)
			if f.Type == authorizer.FieldObject {
				typ = fmt.Sprintf("[%s](#%[1]s)", f.Kind)
			}
			fmt.Fprintf(&b, "| `%s` | %s | %s |\n", f.Name, typ, f.Doc)
		}
	}
	return b.String()
}

func actionTable() string {
	var b strings.Builder
	b.WriteString("\n| action | object | asked for |\n| --- | --- | --- |\n")
	for _, a := range authorizer.Actions() {
		fmt.Fprintf(&b, "| `%s` | [%s](#%[2]s) | %s |\n", a.Action, a.Object, a.Doc)
	}
	return b.String()
}

func TestReferenceHasAllKeysOfATeam(t *testing.T) {
	page, policy := readFile(t, referencePage), ""
	if err := walk(shipped, func(_ string, data []byte) { policy += string(data) }); err != nil {
		t.Fatal(err)
	}
	keys := regexp.MustCompile(`(?:data\.teams\[[\w.]+\]\.|[ (]team\.|list_of\("|object\.get\(team, ")(\w+)`).FindAllStringSubmatch(policy, -1)
	if len(keys) == 0 {
		t.Fatal("found no keys in the shipped policies")
	}
	_, table, _ := strings.Cut(page, "\n| key of a team |")
	table, _, _ = strings.Cut(table, "\n\n")
	for _, key := range keys {
		if !strings.Contains(table, "\n| `"+key[1]+"` |") {
			t.Errorf("the shipped policy reads a team's %q, but docs/reference/policy-input.md doesn't list it", key[1])
		}
		if policyschema.Data().Properties["teams"].Elements().Properties[key[1]] == nil {
			t.Errorf("the shipped policy reads a team's %q, but the schema doesn't have it", key[1])
		}
	}
}
