//go:build unix

package policytools

import (
	"context"
	"errors"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/internal/testbinary"
	"github.com/mezzo-cluster/mezzo/sdk"
	contract "github.com/mezzo-cluster/mezzo/sdk/authorizer"
	authorizerv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/authorizer/v1"
	pluginv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/plugin/v1"
)

var testPlugin string

func TestMain(m *testing.M) { testbinary.Main(m, &testPlugin) }

type config string

func (c config) JSON(*pluginv1.Block) ([]byte, error) { return []byte(c), nil }
func (c config) Explain(_ *pluginv1.Block, d []*pluginv1.Diagnostic) ([]string, error) {
	return nil, errors.New(d[0].GetSummary())
}
func (c config) At(_ string, err error) error { return err }

// running returns a plugin that runs until the test ends.
func running(t *testing.T) *plugin.Plugin {
	t.Helper()
	h := plugin.New(plugin.Options{RuntimeDir: filepath.Join(testbinary.ShortDir(t), "run"), StopTimeout: time.Second})
	s := toolsSpec(t, "good")
	s.Timeout = 5 * time.Second
	if err := h.Start(t.Context(), []plugin.Spec{s}, plugin.Strict); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(h.Stop)
	return h.Of("authorizer")[0]
}

func request(principal string, objects int) contract.Request {
	task := contract.Object{Kind: contract.TaskKind, Fields: map[string]any{"user": "root"}}
	return contract.Request{Subject: contract.Subject{Principal: principal}, Action: contract.RunTask, Objects: slices.Repeat([]contract.Object{task}, objects)}
}

func toolsSpec(t *testing.T, mode string) plugin.Spec {
	t.Helper()
	return plugin.Spec{Kind: "authorizer", Name: "test", Binary: testbinary.As(t, testPlugin, "authorizer", mode), Config: config(`{"marker":"r1"}`),
		Timeout: time.Nanosecond} // must not apply to the tools
}

func TestTools(t *testing.T) {
	t.Parallel()
	err := WithTools(t.Context(), toolsSpec(t, "good"), func(tools *Tools) error {
		report, err := tools.Test(t.Context(), contract.TestOptions{})
		if err != nil || len(report.Results) != 1 || !report.Results[0].Passed || report.Results[0].Name != "test_names" {
			t.Errorf("Test: %+v, %v", report, err)
		}
		findings, err := tools.Check(t.Context(), contract.CheckRequest{Paths: []string{os.TempDir()}})
		if err != nil || len(findings) != 1 || findings[0].Severity != contract.SeverityWarning {
			t.Errorf("Check: %+v, %v", findings, err)
		}
		coverage, err := tools.Coverage(t.Context(), contract.TestOptions{})
		if err != nil || coverage.Percent != 75 || len(coverage.Files) != 1 {
			t.Errorf("Coverage: %+v, %v", coverage, err)
		}
		e, err := tools.Explain(t.Context(), contract.ExplainOptions{Request: request("nobody", 2)})
		if err != nil || len(e.Answer.Decisions) != 2 || e.Answer.Decisions[0].Allowed || e.Answer.Revision != "r1" || !strings.Contains(e.Trace[0], `"nobody"`) {
			t.Errorf("Explain: %+v, %v", e, err)
		}
		_, err = tools.Test(t.Context(), contract.TestOptions{Run: "("})
		if sdk.CodeOf(err) != sdk.InvalidArgument || !strings.HasPrefix(err.Error(), `authorizer "test": compile the pattern for tests`) {
			t.Errorf("Test with an invalid pattern: got error %v", err)
		}
		return errors.New("the caller's error")
	})
	if err == nil || err.Error() != "the caller's error" {
		t.Errorf("WithTools: got error %v, want the caller's", err)
	}
}

// The error names the plugin and says that it has no tools.
func TestNoTools(t *testing.T) {
	t.Parallel()
	s := toolsSpec(t, "toolless")
	err := WithTools(t.Context(), s, func(*Tools) error { t.Error("the function was called"); return nil })
	if err == nil || !strings.HasPrefix(err.Error(), `authorizer "test": `+s.Binary) || !strings.Contains(err.Error(), "has no tools") {
		t.Errorf("got %v", err)
	}
}

// A caller can stop waiting, which also stops the plugin.
func TestToolsCanceled(t *testing.T) {
	t.Parallel()
	s := toolsSpec(t, "good")
	s.Config = config(`{"pause":"3600000000000"}`)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	err := WithTools(ctx, s, func(tools *Tools) error {
		_, err := tools.Test(ctx, contract.TestOptions{})
		return err
	})
	if sdk.CodeOf(err) != sdk.DeadlineExceeded {
		t.Errorf("got %v", err)
	}
}

// Answers that break the contract are errors.
func TestToolsBreakContract(t *testing.T) {
	t.Parallel()
	err := WithTools(t.Context(), toolsSpec(t, "fibs"), func(tools *Tools) error {
		_, test := tools.Test(t.Context(), contract.TestOptions{})
		_, check := tools.Check(t.Context(), contract.CheckRequest{})
		_, explain := tools.Explain(t.Context(), contract.ExplainOptions{Request: request("alice", 1)})
		_, coverage := tools.Coverage(t.Context(), contract.TestOptions{})
		for i, err := range []error{test, check, explain, coverage} {
			if err == nil || !strings.HasPrefix(err.Error(), `authorizer "test": the plugin breaks its contract: `) {
				t.Errorf("%d: %v", i, err)
			}
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}

// cannedTools is a client with fixed answers.
type cannedTools struct {
	authorizerv1.PolicyToolsServiceClient
	test     *authorizerv1.TestResponse
	check    *authorizerv1.CheckResponse
	explain  *authorizerv1.ExplainResponse
	coverage *authorizerv1.CoverageResponse
}

func (s cannedTools) Test(context.Context, *authorizerv1.TestRequest, ...grpc.CallOption) (*authorizerv1.TestResponse, error) {
	return s.test, nil
}

func (s cannedTools) Check(context.Context, *authorizerv1.CheckRequest, ...grpc.CallOption) (*authorizerv1.CheckResponse, error) {
	return s.check, nil
}

func (s cannedTools) Explain(context.Context, *authorizerv1.ExplainRequest, ...grpc.CallOption) (*authorizerv1.ExplainResponse, error) {
	return s.explain, nil
}

func (s cannedTools) Coverage(context.Context, *authorizerv1.CoverageRequest, ...grpc.CallOption) (*authorizerv1.CoverageResponse, error) {
	return s.coverage, nil
}

// Every kind of invalid answer is an error.
func TestToolsAnswersAreChecked(t *testing.T) {
	t.Parallel()
	p := running(t)
	long := strings.Repeat("x", 100_000)
	test := func(r *authorizerv1.TestResult) cannedTools {
		return cannedTools{test: &authorizerv1.TestResponse{Results: []*authorizerv1.TestResult{r}}}
	}
	check := func(f *authorizerv1.Finding) cannedTools {
		return cannedTools{check: &authorizerv1.CheckResponse{Findings: []*authorizerv1.Finding{f}}}
	}
	covered := func(r *authorizerv1.CoverageReport) cannedTools {
		return cannedTools{coverage: &authorizerv1.CoverageResponse{Report: r}}
	}
	lines := func(ls ...*authorizerv1.LineRange) cannedTools {
		return covered(&authorizerv1.CoverageReport{Files: []*authorizerv1.FileCoverage{{File: "f", NotCovered: ls}}})
	}
	const warning = "warning"
	for want, s := range map[string]cannedTools{
		`test name ""`:                test(&authorizerv1.TestResult{}),
		`test name "xxxxxxxxxx`:       test(&authorizerv1.TestResult{Name: long}),
		"both passed and was skipped": test(&authorizerv1.TestResult{Name: "n", Passed: true, Skipped: true}),
		`location "f":-1`:             test(&authorizerv1.TestResult{Name: "n", Location: &authorizerv1.Location{File: "f", Line: -1}}),
		`location "":7`:               test(&authorizerv1.TestResult{Name: "n", Location: &authorizerv1.Location{Line: 7}}),
		`unknown severity ""`:         check(&authorizerv1.Finding{Message: "m", Code: "c"}),
		`unknown severity "info"`:     check(&authorizerv1.Finding{Message: "m", Code: "c", Severity: "info"}),
		"no message":                  check(&authorizerv1.Finding{Code: "c", Severity: warning}),
		`location "":3`:               check(&authorizerv1.Finding{Message: "m", Code: "c", Severity: warning, Location: &authorizerv1.Location{Line: 3}}),
		"0 decisions":                 {explain: &authorizerv1.ExplainResponse{}},
		`revision ""`:                 {explain: &authorizerv1.ExplainResponse{Answer: &authorizerv1.AuthorizeResponse{Decisions: []*authorizerv1.Decision{{}}}}},
		"NaN":                         covered(&authorizerv1.CoverageReport{Percent: math.NaN()}),
		"100.5":                       covered(&authorizerv1.CoverageReport{Percent: 100.5}),
		`file name ""`:                covered(&authorizerv1.CoverageReport{Files: []*authorizerv1.FileCoverage{{}}}),
		"lines 0 to 4":                lines(&authorizerv1.LineRange{Last: 4}),
		"lines 4 to 3":                lines(&authorizerv1.LineRange{First: 4, Last: 3}),
		"2 to 9 of f are invalid":     lines(&authorizerv1.LineRange{First: 1, Last: 3}, &authorizerv1.LineRange{First: 2, Last: 9}),
		"it returned 100001 files":    covered(&authorizerv1.CoverageReport{Files: make([]*authorizerv1.FileCoverage, maxResults+1)}),
		"100001 trace lines":          {explain: &authorizerv1.ExplainResponse{Answer: &authorizerv1.AuthorizeResponse{Decisions: []*authorizerv1.Decision{{}}, Revision: "r"}, Trace: make([]string, maxResults+1)}},
	} {
		tools := &Tools{plugin: p, client: s}
		var err error
		switch {
		case s.test != nil:
			_, err = tools.Test(t.Context(), contract.TestOptions{})
		case s.check != nil:
			_, err = tools.Check(t.Context(), contract.CheckRequest{})
		case s.explain != nil:
			_, err = tools.Explain(t.Context(), contract.ExplainOptions{Request: request("alice", 1)})
		default:
			_, err = tools.Coverage(t.Context(), contract.TestOptions{})
		}
		if err == nil || !strings.Contains(err.Error(), want) || !strings.HasPrefix(err.Error(), `authorizer "test": the plugin breaks its contract: `) {
			t.Errorf("got error %v, want it to contain %q", err, want)
		}
	}
	tools := &Tools{plugin: p, client: test(&authorizerv1.TestResult{Name: "n", Output: long})}
	if r, err := tools.Test(t.Context(), contract.TestOptions{}); err != nil || len(r.Results[0].Output) > maxText+3 {
		t.Errorf("a long output: got %d bytes, %v", len(r.Results[0].Output), err)
	}
}
