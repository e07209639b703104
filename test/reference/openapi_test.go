package main

import (
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"strings"
	"testing"
)

func parsed(text string) []*ast.File {
	return []*ast.File{must(parser.ParseFile(token.NewFileSet(), "", "package api\n"+text, parser.ParseComments))}
}

func TestRoutesMustMatchTheServer(t *testing.T) {
	t.Parallel()
	routes := []route{{pattern: "GET /v1/a/{name...}", query: []parameter{{name: "tag"}}}}
	const server = `const prefix = "/v1/a/"
		func f() { mux.Handle("GET "+prefix+"{name...}", h); r.URL.Query().Get("tag"); query.Has("team") }
	`
	if err := try(func() { checkRoutes(routes, parsed(server)) }); err != nil {
		t.Fatal(err)
	}
	for want, changed := range map[string]string{
		`route "DELETE /v1/b" isn't described`: server + `var more = map[string]any{"DELETE /v1/b": h}`,
		`parameter "all" isn't described`:      server + `func g() { r.URL.Query().Has("all") }`,
		`has the route "GET /v1/a/{name...}"`:  strings.Replace(server, "/v1/a/", "/v2/a/", 1),
		`has the parameter "tag"`:              strings.Replace(server, "URL.Query()", "Header", 1),
	} {
		if err := try(func() { checkRoutes(routes, parsed(changed)) }); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want one with %s", err, want)
		}
	}
}

func TestSchemas(t *testing.T) {
	t.Parallel()
	s := newSchemas(parsed(strings.ReplaceAll(`
		type base struct {
			Keys   map[string][]byte 'json:"keys,omitempty"'
			Secret string 'json:"secret"'
		}
		// Mode is a mode. Never copy it.
		type Mode string
		type Node struct {
			base
			// Next follows, in this Mode.
			Next    *Node 'json:"next"'
			Mode    Mode 'json:"mode"'
			Skipped int 'json:"-"'
			private int
		}`, "'", "`")), []string{"api.base.Secret"})
	s.of("api", "[]Node")
	want := `{"Mode":{"description":"Mode is a mode.","type":"string"},"Node":{"properties":{` +
		`"keys":{"additionalProperties":{"contentEncoding":"base64","type":"string"},"type":"object"},` +
		`"mode":{"$ref":"#/components/schemas/Mode"},` +
		`"next":{"anyOf":[{"$ref":"#/components/schemas/Node"},{"type":"null"}],"description":"'next' follows, in this 'mode'."}},"type":"object"}}`
	if got := strings.ReplaceAll(string(must(json.Marshal(s.components))), "`", "'"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
