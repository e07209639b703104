package authorizerconv_test

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/authorizerconv"
	authorizerv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/authorizer/v1"
)

// wire encodes and decodes a message.
func wire[P proto.Message](t *testing.T, p P) P {
	t.Helper()
	data, err := proto.Marshal(p)
	if err != nil {
		t.Fatal(err)
	}
	proto.Reset(p)
	if err := proto.Unmarshal(data, p); err != nil {
		t.Fatal(err)
	}
	return p
}

func TestRequest(t *testing.T) {
	t.Parallel()
	r := authorizer.Request{
		Subject: authorizer.Subject{Principal: "ann", Claims: map[string]string{"cid": "c"}, Authenticated: true},
		Action:  authorizer.RunTask,
		Objects: []authorizer.Object{{Kind: authorizer.TaskKind, Fields: map[string]any{
			"user": "ann", "n": 1.5, "yes": true, "none": nil, "list": []any{"a", []any{}}, "object": map[string]any{"x": "y"},
		}}, {Kind: authorizer.RoleKind, Fields: map[string]any{}}},
	}
	p, err := authorizerconv.RequestToProto(r)
	if err != nil {
		t.Fatal(err)
	}
	if back := authorizerconv.RequestFromProto(wire(t, p)); !reflect.DeepEqual(back, r) {
		t.Errorf("got  %+v\nwant %+v", back, r)
	}
	r.Objects[1].Fields = map[string]any{"roles": []string{"a"}, "labels": map[string]string{"k": "v"}}
	if p, err = authorizerconv.RequestToProto(r); err != nil {
		t.Fatal(err)
	}
	want := map[string]any{"roles": []any{"a"}, "labels": map[string]any{"k": "v"}}
	if back := authorizerconv.RequestFromProto(wire(t, p)); !reflect.DeepEqual(back.Objects[1].Fields, want) {
		t.Errorf("got %+v, want %+v", back.Objects[1].Fields, want)
	}
	r.Objects[1].Fields = map[string]any{"object": map[string]any{"deep": []any{make(chan int)}}}
	if _, err := authorizerconv.RequestToProto(r); err == nil || !strings.Contains(err.Error(), `field "deep"`) {
		t.Errorf("encode a channel: got error %v, want one that names its field", err)
	}
}

func TestAnswer(t *testing.T) {
	t.Parallel()
	a := authorizer.Answer{
		Decisions: []authorizer.Decision{{Allowed: true, Reason: "r"}, {}}, Revision: "v", ValidUntil: time.Unix(5, 6).UTC(),
		DependsOn: []string{"role"},
	}
	if back := authorizerconv.AnswerFromProto(wire(t, authorizerconv.AnswerToProto(a))); !reflect.DeepEqual(back, a) {
		t.Errorf("got %+v after a round trip", back)
	}
	if back := authorizerconv.AnswerFromProto(&authorizerv1.AuthorizeResponse{}); !back.ValidUntil.IsZero() {
		t.Errorf("unset time: got %s, want zero", back.ValidUntil)
	}
	r := authorizer.Revision{ID: "v", Loaded: time.Unix(5, 6).UTC(), Problem: "p"}
	if back := authorizerconv.RevisionFromProto(wire(t, authorizerconv.RevisionToProto(r))); back != r {
		t.Errorf("got %+v after a round trip", back)
	}
}

// every uses each operation at least once.
const every = `{"op": "and", "of": [
	{"op": "or", "of": [{"op": "true"}, {"op": "false"}, {"op": "not", "of": [{"op": "exists", "left": {"path": ["a", "0"]}}]}]},
	{"op": "eq", "left": {"path": ["a"]}, "right": {"const": null}}, {"op": "ne", "left": {"const": 1.5}, "right": {"path": []}},
	{"op": "lt", "left": {"const": true}, "right": {"const": "x"}}, {"op": "le", "left": {"const": [1, "a"]}, "right": {"const": {"k": [null]}}},
	{"op": "gt", "left": {"path": ["a"]}, "right": {"const": ""}}, {"op": "ge", "left": {"path": ["a"]}, "right": {"const": false}},
	{"op": "prefix", "left": {"path": ["a"]}, "right": {"const": "p"}}, {"op": "suffix", "left": {"path": ["a"]}, "right": {"const": "s"}},
	{"op": "contains", "left": {"path": ["a"]}, "right": {"const": "c"}}, {"op": "in", "left": {"path": ["a"]}, "right": {"const": []}},
	{"op": "any", "left": {"path": ["a"]}, "of": [{"op": "eq", "left": {}, "right": {"path": ["b"], "up": 1}}]}
]}`

func TestFilter(t *testing.T) {
	t.Parallel()
	f := authorizer.FilterAnswer{Revision: "v", ValidUntil: time.Unix(1, 0).UTC()}
	if err := json.Unmarshal([]byte(every), &f.Predicate); err != nil {
		t.Fatal(err)
	}
	p, err := authorizerconv.FilterToProto(f)
	if err != nil {
		t.Fatal(err)
	}
	back, err := authorizerconv.FilterFromProto(wire(t, p))
	if err != nil {
		t.Fatal(err)
	}
	got, err := json.Marshal(back.Predicate)
	if err != nil {
		t.Fatal(err)
	}
	want, err := json.Marshal(f.Predicate)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != string(want) || back.Revision != "v" || !back.ValidUntil.Equal(f.ValidUntil) || back.NeedsBatch {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	batch := authorizer.FilterAnswer{NeedsBatch: true, Why: "w", Revision: "v"}
	if p, err = authorizerconv.FilterToProto(batch); err != nil {
		t.Fatal(err)
	}
	if back, err := authorizerconv.FilterFromProto(wire(t, p)); err != nil || !reflect.DeepEqual(back, batch) {
		t.Errorf("got %+v, %v, want %+v", back, err, batch)
	}
}

func TestInvalidFilters(t *testing.T) {
	t.Parallel()
	if _, err := authorizerconv.FilterToProto(authorizer.FilterAnswer{}); err == nil {
		t.Error("FilterToProto accepts an answer without predicate")
	}
	deep := &authorizerv1.Predicate{Op: authorizerv1.Op_OP_TRUE}
	for range 5000 {
		deep = &authorizerv1.Predicate{Op: authorizerv1.Op_OP_NOT, Of: []*authorizerv1.Predicate{deep}}
	}
	for name, p := range map[string]*authorizerv1.Predicate{
		"no operation":       {},
		"unknown operation":  {Op: 99},
		"negative operation": {Op: -1},
		"empty term":         {Op: authorizerv1.Op_OP_EXISTS, Left: &authorizerv1.Term{}},
		"too deep":           deep,
	} {
		_, err := authorizerconv.FilterFromProto(&authorizerv1.FilterResponse{Answer: &authorizerv1.FilterResponse_Predicate{Predicate: p}})
		if err == nil {
			t.Errorf("%s: got no error", name)
		}
	}
	if _, err := authorizerconv.FilterFromProto(&authorizerv1.FilterResponse{}); err == nil {
		t.Error("FilterFromProto accepts an empty response")
	}
}

func TestTools(t *testing.T) {
	t.Parallel()
	place := authorizer.Location{File: "a.rego", Line: 3, Column: 4}
	test := authorizer.TestResult{Name: "n", Location: place, Passed: true, Skipped: true, Duration: time.Second, Output: "o"}
	if back := authorizerconv.TestResultFromProto(wire(t, authorizerconv.TestResultToProto(test))); back != test {
		t.Errorf("got %+v after a round trip", back)
	}
	finding := authorizer.Finding{Severity: authorizer.SeverityWarning, Location: place, Code: "c", Message: "m"}
	if back := authorizerconv.FindingFromProto(wire(t, authorizerconv.FindingToProto(finding))); back != finding {
		t.Errorf("got %+v after a round trip", back)
	}
	e := authorizer.Explanation{Answer: authorizer.Answer{Decisions: []authorizer.Decision{{Allowed: true}}}, Trace: []string{"t"}}
	if back := authorizerconv.ExplanationFromProto(wire(t, authorizerconv.ExplanationToProto(e))); !reflect.DeepEqual(back, e) {
		t.Errorf("got %+v after a round trip", back)
	}
	c := authorizer.CoverageReport{Percent: 50, Files: []authorizer.FileCoverage{{
		File: "f", Percent: 25, NotCovered: []authorizer.LineRange{{First: 1, Last: 2}}}}}
	if back := authorizerconv.CoverageReportFromProto(wire(t, authorizerconv.CoverageReportToProto(c))); !reflect.DeepEqual(back, c) {
		t.Errorf("got %+v after a round trip", back)
	}
}
